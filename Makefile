# ringfs: GNU make, no configure. `make deps` installs what is needed.
# User's CFLAGS, CPPFLAGS, LDFLAGS are added to ours. SAN=address,undefined
# builds with sanitizers, into a folder of its own; O= names another.
prefix ?= /usr/local
# Directories may contain spaces. as_word hides them from make's functions, as_path brings
# them back, and dest gives the place of a file in the form that the shell needs.
SPACE := $(subst ,, )
as_word = $(subst $(SPACE),?,$1)
as_path = $(subst ?,$(SPACE),$1)
dest = $(subst $(SPACE),\ ,$(DESTDIR)$1)
override prefix := $(call as_path,$(patsubst ~/%,$(call as_word,$(HOME))/%,$(call as_word,$(prefix))))
# An installation for one user stays below its prefix. One for the machine also has
# files where the machine looks for them: in /etc, for mount(8) in /sbin, and for
# systemd-sleep(8) in /usr/lib.
FOR_USER := $(or $(filter $(patsubst %/,%,$(call as_word,$(HOME)))/%, \
	    $(filter-out /usr /usr/local,$(call as_word,$(prefix)))/), \
	    $(if $(DESTDIR),,$(filter-out 0,$(shell id -u))))
bindir ?= $(prefix)/bin
sbindir ?= $(prefix)/sbin
mandir ?= $(prefix)/share/man
docdir ?= $(prefix)/share/doc/ringfs
unitdir ?= $(prefix)/lib/systemd/system
sysconfdir ?= $(if $(FOR_USER),$(prefix))/etc
helperdir ?= $(if $(FOR_USER)$(filter /usr,$(prefix)),$(sbindir),$(realpath /sbin))
sleepdir ?= $(if $(FOR_USER),,/usr/lib/systemd/system-sleep)
SAN    =
O      = build$(if $(SAN),/san)
VERSION = 1.6.0
PKG_CONFIG ?= pkg-config
PKGS   = fuse3 libuv libxxhash libsodium sqlite3 jansson
# The checks set WERROR=-Werror; a warning does not stop a user's build.
WARN   = -Wall -Wextra -Wpedantic -Wshadow -Wvla -Wstrict-prototypes \
	 -Wmissing-prototypes -Wwrite-strings $(WERROR)
CFLAGS ?= -O2 -g
# ringfs uses private fields of libraft, so the pinned release is built here, and becomes
# part of the program. RAFT_ARCHIVE=FILE names its sources; else they are downloaded.
RAFT_DIR = $O/raft
RAFT   = $(RAFT_DIR)/libraft.a
# As system headers, those of the libraries need not satisfy our warnings.
PKG_CFLAGS := -I$(RAFT_DIR) $(shell $(PKG_CONFIG) --cflags $(PKGS) lmdb 2>/dev/null)
XCFLAGS = -std=c11 $(WARN) -I. -D_GNU_SOURCE -DFUSE_USE_VERSION=314 \
	  -isystem /usr/include/uthash \
	  $(PKG_CFLAGS:-I%=-isystem %) \
	  $(if $(SAN),-fsanitize=$(SAN) -fno-omit-frame-pointer)
LINK   = $(CC) $(LDFLAGS) $(if $(SAN),-fsanitize=$(SAN))
# The libraries in BUNDLED, such as "fuse3 csv", become part of the program, too.
SHARED = $(shell $(PKG_CONFIG) --libs $(PKGS) 2>/dev/null) -lcsv
LIBS   = $(RAFT) $(BUNDLED:%=-l:lib%.a) $(filter-out $(BUNDLED:%=-l%),$(SHARED)) -lpthread
SRC    = $(wildcard fs/*.c fs/*/*.c fs/*/*/*.c ring/*.c ring/*/*.c \
	 ring/*/*/*.c gossip/*.c gossip/*/*.c)
OBJ    = $(SRC:%.c=$O/%.o)
LIB    = $O/ringfs.a
MAN    = $(patsubst %.md,$O/%,$(wildcard man/*.[1-8].md))
# Without lowdown, the program is built and installed without its manual.
PAGES := $(if $(shell command -v lowdown),$(MAN))
UNITS  = $(wildcard fs/packaging/units/*.service fs/packaging/units/*.socket)
EXAMPLES = $(wildcard man/examples/*)
HELPERS = $(call dest,$(sbindir)) $(call dest,$(helperdir))
PROGRAM = $(call dest,$(bindir)/ringfs)
STATIC = $(call dest,$(call as_path,$(dir $(call as_word,$(bindir))))lib/ringfs/ringfs-static)
COMPLETION = $(call dest,$(prefix)/share/bash-completion/completions/ringfs)
CONF   = $(call dest,$(sysconfdir)/ringfs.conf)
DOCDIR = $(call dest,$(docdir))
MANDIR = $(call dest,$(mandir))
UNITDIR = $(call dest,$(unitdir))
# If a package of ringfs is installed as well, the suspend hook is that package's.
HAS_PACKAGE = $(if $(filter /usr/bin,$(bindir)),,$(wildcard $(call dest,/usr/bin/ringfs)))
SLEEP  = $(if $(sleepdir),$(if $(HAS_PACKAGE),,$(call dest,$(sleepdir)/ringfs)))
in_unit = $(if $(word 2,$1),"$1",$1)
UNSAFE = $(strip $(foreach c,' " ` \ $$ & | ; < > * ? [ ( ),$(findstring $c,$(DESTDIR) \
	 $(prefix) $(bindir) $(sbindir) $(mandir) $(docdir) $(unitdir) $(sysconfdir) \
	 $(helperdir) $(sleepdir))))
check_dirs = $(if $(UNSAFE),$(error the directories to install in must not contain $(UNSAFE)))

all: $O/ringfs $(PAGES)
man: $(MAN)

deps:
	@fs/packaging/deps

$O/ringfs: $O/fs/main.o $(LIB)
	$(LINK) -o $@ $^ $(LIBS)
$(LIB): $(filter-out $O/fs/main.o,$(OBJ))
	rm -f $@ && $(AR) qcs $@ $^
# One file for any Linux of this architecture, whatever its libraries are.
$O/ringfs-static: $O/fs/main.o $O/fs/cli/static.o $(LIB)
	$(LINK) -static -o $@ $^ $(shell $(PKG_CONFIG) --static --libs \
		$(PKGS:libuv=libuv-static)) $(RAFT) -lcsv -Wl,-u,mdb_env_open -llmdb
	fs/packaging/licenses $O/licenses $(RAFT_DIR)
$O/fs/%.o: XCFLAGS += -DVERSION='"$(VERSION)"'
$O/fs/batch/hosts/link.o: fs/batch/ssh/bootstrap.sh
# Before the first file is compiled, name all that is missing.
$O/deps-found:
	@CC='$(CC)' PKG_CONFIG='$(PKG_CONFIG)' fs/packaging/deps --check
	@mkdir -p $(@D) && touch $@
# A build in another folder reuses the download. make exports the user's flags by itself.
$(RAFT): export RAFT_ARCHIVE ?= $(wildcard build/raft/source)
$(RAFT): | $O/deps-found
	@CC='$(CC)' AR='$(AR)' SAN='$(SAN)' fs/packaging/raft $(@D)
$O/%.o: %.c Makefile $(RAFT) | $O/deps-found
	@mkdir -p $(@D)
	$(CC) $(XCFLAGS) $(CPPFLAGS) $(CFLAGS) -MMD -MP -c -o $@ $<
$O/man/%: man/%.md man/to-roff.sh Makefile
	@mkdir -p $(@D)
	man/to-roff.sh $< $(VERSION) >$@.new && mv $@.new $@
.PRECIOUS: $O/%.o
-include $(OBJ:.o=.d)
include tests/runner/tests.mk

static:
	@fs/packaging/deps static
	@$(MAKE) -s $O/ringfs-static
demo:
	@fs/packaging/deps
	@[ -e $O/ringfs ] || echo "make: building ringfs, which takes about a minute"
	@$(MAKE) -s -j$$(nproc) all
	@$(MAKE) -s static >/dev/null 2>&1 || echo "make: 'make static' fails," \
		"so hosts of 'map -S' need the libraries of this machine"
	@tests/demo.sh $(PICTURE)
	@tests/lib/demo_ssh.sh
	@tests/demo.sh --by-hand

# The static program, if it was built, is the one that is sent to other hosts.
install: all $(wildcard $O/ringfs-static)
	$(check_dirs)
	install -D -m 755 $O/ringfs $(PROGRAM)
	[ ! -e $O/ringfs-static ] || install -D -m 755 $O/ringfs-static $(STATIC)
	[ ! -e $O/licenses ] || install -D -m 644 -t $(DOCDIR)/licenses $O/licenses/*
	for d in $(HELPERS); do mkdir -p "$$d" && \
		ln -sf '$(bindir)/ringfs' "$$d/mount.ringfs" || exit; done
	$(if $(PAGES),,@echo "make: lowdown is missing, so the manual is not installed")
	for m in $(PAGES); do install -D -m 644 $$m \
		$(MANDIR)/man$${m##*.}/$${m##*/} || exit; done
	for e in $(EXAMPLES); do install -D -m $$([ -x $$e ] && echo 755 || echo 644) \
		$$e $(DOCDIR)/$${e#man/} || exit; done
	install -D -m 644 fs/cli/ringfs.bash-completion $(COMPLETION)
	install -d $(UNITDIR) $(call dest,$(sysconfdir))
	for u in $(UNITS); do sed -e '/^Exec/s|\(=@*\)ringfs |\1$(call in_unit,$(bindir)/ringfs) |' \
		-e 's| /etc/ringfs.conf| $(call in_unit,$(sysconfdir)/ringfs.conf)|' $$u | \
		install -m 644 /dev/stdin $(UNITDIR)/$${u##*/} || exit; done
	$(if $(SLEEP),install -D -m 755 fs/packaging/units/ringfs.sleep $(SLEEP))
	[ -e $(CONF) ] || install -m 644 fs/packaging/units/ringfs.conf $(CONF)
uninstall:
	$(check_dirs)
	rm -rf $(DOCDIR)/licenses
	rm -f $(PROGRAM) $(STATIC) $(COMPLETION) $(SLEEP)
	rm -f $(call dest,$(prefix)/lib/systemd/system-sleep/ringfs) # of releases up to 1.3
	for e in $(EXAMPLES); do rm -f $(DOCDIR)/$${e#man/}; done
	for u in $(UNITS); do rm -f $(UNITDIR)/$${u##*/}; done
	for d in $(HELPERS); do h=$$d/mount.ringfs; \
		[ "$$(readlink "$$h")" != '$(bindir)/ringfs' ] || rm "$$h"; done
	for m in $(MAN); do rm -f $(MANDIR)/man$${m##*.}/$${m##*/}; done
	! cmp -s fs/packaging/units/ringfs.conf $(CONF) || rm $(CONF)
# The Debian package, build/ringfs_*.deb. With ARCH=arm64 it is for that architecture.
# This needs crossbuild-essential-arm64, pkgconf:arm64, and the libraries in
# fs/packaging/debian/control for arm64.
deb:
	@fs/packaging/deps deb
	@echo "make: building the package, which takes a minute or two"
	@fs/packaging/deb $(VERSION) $(ARCH)
# One rpm for Fedora, openSUSE and RHEL 9, build/ringfs-*.rpm, built on Debian, too.
rpm:
	@fs/packaging/deps rpm
	@echo "make: building the package, which takes a minute or two"
	@fs/packaging/rpm $(VERSION)
# They are installed, upgraded and removed in a clean Debian, under systemd.
check-deb: deb
	@fs/packaging/deps package
	@for release in $(or $(RELEASE),12 13); do tests/package.bash $$release \
		build/ringfs_$(VERSION)_$$(dpkg --print-architecture).deb || exit; done
check-rpm: rpm
	@fs/packaging/deps package
	@tests/package.bash 13 build/ringfs-$(VERSION)-*.rpm
# The package on three booted machines, beside the former release's. TRIALS: see
# tests/system/machines/trials.bash.
.PHONY: check-machines
check-machines: deb
	@fs/packaging/deps machines
	@former=$$(tests/compat/release.bash latest --deb) && \
		tests/system/machines/run.bash build/ringfs_$(VERSION)_amd64.deb "$$former" $(TRIALS)
# The tests that depend on the kernel, on Debian's kernels. KERNELS: see
# tests/system/kernels/packages.bash.
.PHONY: check-kernels
check-kernels:
	@fs/packaging/deps kernels
	@$(MAKE) -s -j$$(nproc) all tools
	@tests/system/kernels/run.bash $(KERNELS)
# compose.yml and daemonset.yml under podman.
.PHONY: check-containers
check-containers:
	@fs/packaging/deps bare
	@$(MAKE) -s -j$$(nproc) static
	@tests/system/containers.bash
# The committed HEAD on each Debian in RELEASE, with nothing but git and make.
check-bare:
	@fs/packaging/deps bare
	@for release in $(or $(RELEASE),12 13 unstable); do \
		tests/system/bare.bash $$release "$$COMMANDS" || exit; done
check-bare: export COMMANDS ?= make demo && make check
RELEASE =
# This program beside its releases. PARTS: see tests/compat/run.bash.
.PHONY: check-compat
check-compat:
	@fs/packaging/deps all-tests
	@$(MAKE) -s -j$$(nproc) all tools
	@tests/compat/run.bash $(PARTS)
# All that a release must pass. STAGES: see tests/runner/release.bash.
.PHONY: check-release
check-release:
	@tests/runner/release.bash $(STAGES)
# A git tag for each release in tests/compat/releases.tsv.
.PHONY: tags
tags:
	@bash -c '. tests/compat/releases.bash && tag_releases'
clean:
	rm -rf build
.PHONY: all man deps static demo install uninstall deb rpm check-deb check-rpm \
	check-bare clean
