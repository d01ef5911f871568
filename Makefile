# ringfs: GNU make, no configure. `make deps` installs what is needed.
# User's CFLAGS, CPPFLAGS, LDFLAGS are added to ours. SAN=address,undefined
# builds with sanitizers, into a folder of its own; O= names another.
prefix ?= /usr/local
override prefix := $(patsubst ~/%,$(HOME)/%,$(prefix))
# An installation for one user stays below its prefix. One for the machine also has
# files where the machine looks for them: in /etc, and for mount(8) in /sbin.
FOR_USER := $(or $(filter $(HOME:%/=%)/%,$(filter-out /usr /usr/local,$(prefix))/), \
	    $(if $(DESTDIR),,$(filter-out 0,$(shell id -u))))
bindir ?= $(prefix)/bin
sbindir ?= $(prefix)/sbin
mandir ?= $(prefix)/share/man
docdir ?= $(prefix)/share/doc/ringfs
unitdir ?= $(prefix)/lib/systemd/system
sysconfdir ?= $(if $(FOR_USER),$(prefix))/etc
helperdir ?= $(if $(FOR_USER)$(filter /usr,$(prefix)),$(sbindir),$(realpath /sbin))
HELPERS = $(sort $(DESTDIR)$(sbindir) $(DESTDIR)$(helperdir))
COMPLETION = $(prefix)/share/bash-completion/completions/ringfs
SAN    =
O      = build$(if $(SAN),/san)
VERSION = 1.3.0
PKG_CONFIG ?= pkg-config
PKGS   = fuse3 libuv libxxhash libsodium sqlite3 jansson
# The checks set WERROR=-Werror; a warning does not stop a user's build.
WARN   = -Wall -Wextra -Wpedantic -Wshadow -Wvla -Wstrict-prototypes \
	 -Wmissing-prototypes -Wwrite-strings $(WERROR)
CFLAGS ?= -O2 -g
# Without a suitable package, or with RAFT_ARCHIVE=FILE, libraft is built in RAFT_DIR.
RAFT_DIR = build/raft
OWN_RAFT := $(if $(RAFT_ARCHIVE)$(wildcard $(RAFT_DIR)/libraft.a)$(shell $(PKG_CONFIG) \
	    --exists 'raft = 0.22.1' 2>/dev/null || echo missing),$(RAFT_DIR))
# As system headers, those of the libraries need not satisfy our warnings.
PKG_CFLAGS := $(OWN_RAFT:%=-I%) \
	$(shell $(PKG_CONFIG) --cflags $(PKGS) $(if $(OWN_RAFT),,raft) lmdb 2>/dev/null)
XCFLAGS = -std=c11 $(WARN) -I. -D_GNU_SOURCE -DFUSE_USE_VERSION=314 \
	  -isystem /usr/include/uthash \
	  $(PKG_CFLAGS:-I%=-isystem %) \
	  $(if $(SAN),-fsanitize=$(SAN) -fno-omit-frame-pointer)
LINK   = $(CC) $(OWN_RAFT:%=-L%) $(LDFLAGS) $(if $(SAN),-fsanitize=$(SAN))
# The libraries in BUNDLED, such as "raft lz4", become part of the program.
RAFT  ?= $(if $(OWN_RAFT),-lraft,$(shell $(PKG_CONFIG) --libs raft 2>/dev/null))
SHARED = $(shell $(PKG_CONFIG) --libs $(PKGS) 2>/dev/null) $(RAFT) -lcsv
LIBS   = $(BUNDLED:%=-l:lib%.a) $(filter-out $(BUNDLED:%=-l%),$(SHARED)) -lpthread
SRC    = $(wildcard fs/*.c fs/*/*.c fs/*/*/*.c ring/*.c ring/*/*.c \
	 ring/*/*/*.c gossip/*.c gossip/*/*.c)
OBJ    = $(SRC:%.c=$O/%.o)
LIB    = $O/ringfs.a
MAN    = $(patsubst %.md,$O/%,$(wildcard man/*.[1-8].md))
# Without lowdown, the program is built and installed without its manual.
PAGES := $(if $(shell command -v lowdown),$(MAN))
UNITS  = $(wildcard fs/packaging/units/*.service)
EXAMPLES = $(wildcard man/examples/*)
SLEEP  = $(DESTDIR)$(dir $(unitdir))system-sleep/ringfs
STATIC = $(DESTDIR)$(dir $(bindir))lib/ringfs/ringfs-static
CONF   = $(DESTDIR)$(sysconfdir)/ringfs.conf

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
		$(PKGS:libuv=libuv-static)) -lraft -llz4 -lcsv -Wl,-u,mdb_env_open -llmdb
	fs/packaging/licenses $O/licenses $(OWN_RAFT)
$O/fs/%.o: XCFLAGS += -DVERSION='"$(VERSION)"'
$O/fs/cli/ssh/link.o: fs/cli/access/bootstrap.sh
# Before the first file is compiled, name all that is missing.
$O/deps-found:
	@CC='$(CC)' PKG_CONFIG='$(PKG_CONFIG)' fs/packaging/deps --check
	@mkdir -p $(@D) && touch $@
$(RAFT_DIR)/libraft.a: | $O/deps-found
	@CC='$(CC)' AR='$(AR)' fs/packaging/raft $(@D)
$O/%.o: %.c Makefile $(OWN_RAFT:%=%/libraft.a) | $O/deps-found
	@mkdir -p $(@D)
	$(CC) $(XCFLAGS) $(CPPFLAGS) $(CFLAGS) -MMD -MP -c -o $@ $<
$O/man/%: man/%.md man/to-roff.sh Makefile
	@mkdir -p $(@D)
	man/to-roff.sh $< $(VERSION) >$@.new && mv $@.new $@
.PRECIOUS: $O/%.o
-include $(OBJ:.o=.d)
include tests/tests.mk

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
	@tests/demo_ssh.sh
	@tests/demo.sh --by-hand

# The static program, if it was built, is the one that is sent to other hosts.
install: all $(wildcard $O/ringfs-static)
	install -D -m 755 $O/ringfs $(DESTDIR)$(bindir)/ringfs
	[ ! -e $O/ringfs-static ] || install -D -m 755 $O/ringfs-static $(STATIC)
	[ ! -e $O/licenses ] || install -D -m 644 -t $(DESTDIR)$(docdir)/licenses $O/licenses/*
	for d in $(HELPERS); do mkdir -p $$d && \
		ln -sf $(bindir)/ringfs $$d/mount.ringfs || exit; done
	$(if $(PAGES),,@echo "make: lowdown is missing, so the manual is not installed")
	for m in $(PAGES); do install -D -m 644 $$m \
		$(DESTDIR)$(mandir)/man$${m##*.}/$${m##*/} || exit; done
	for e in $(EXAMPLES); do install -D -m $$([ -x $$e ] && echo 755 || echo 644) \
		$$e $(DESTDIR)$(docdir)/$${e#man/} || exit; done
	install -D -m 644 fs/cli/ringfs.bash-completion $(DESTDIR)$(COMPLETION)
	install -d $(DESTDIR)$(unitdir) $(DESTDIR)$(sysconfdir)
	for u in $(UNITS); do sed -e '/^Exec/s|=ringfs |=$(bindir)/ringfs |' \
		-e 's| /etc/ringfs.conf| $(sysconfdir)/ringfs.conf|' $$u | \
		install -m 644 /dev/stdin $(DESTDIR)$(unitdir)/$${u##*/} || exit; done
	install -D -m 755 fs/packaging/units/ringfs.sleep $(SLEEP)
	[ -e $(CONF) ] || install -m 644 fs/packaging/units/ringfs.conf $(CONF)
uninstall:
	rm -rf $(DESTDIR)$(docdir)/licenses
	rm -f $(DESTDIR)$(bindir)/ringfs $(STATIC) $(DESTDIR)$(COMPLETION) $(SLEEP) \
		$(EXAMPLES:man/%=$(DESTDIR)$(docdir)/%) \
		$(UNITS:fs/packaging/units/%=$(DESTDIR)$(unitdir)/%)
	for h in $(HELPERS:=/mount.ringfs); do \
		[ "$$(readlink $$h)" != $(bindir)/ringfs ] || rm $$h; done
	for m in $(MAN); do \
		rm -f $(DESTDIR)$(mandir)/man$${m##*.}/$${m##*/}; done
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
	@for release in $(RELEASE); do tests/package.bash $$release \
		build/ringfs_$(VERSION)_$$(dpkg --print-architecture).deb || exit; done
check-rpm: rpm
	@fs/packaging/deps package
	@tests/package.bash 13 build/ringfs-$(VERSION)-*.rpm
# The package on three booted machines, beside the former release's. TRIALS: see
# tests/machines/trials.bash.
FORMER = build/former/build/ringfs_1.1.0_amd64.deb
$(FORMER):
	@rm -rf build/former && mkdir -p build/former
	@git archive 1b5729e | tar -x -C build/former
	@build/former/fs/packaging/deb 1.1.0
.PHONY: check-machines
check-machines: deb
	@fs/packaging/deps machines
	@$(MAKE) -s $(FORMER)
	@tests/machines/run.bash build/ringfs_$(VERSION)_amd64.deb $(FORMER) $(TRIALS)
# The committed HEAD on each Debian in RELEASE, with nothing but git and make.
check-bare:
	@fs/packaging/deps bare
	@for release in $(RELEASE); do \
		tests/bare.bash $$release "$$COMMANDS" || exit; done
check-bare: export COMMANDS ?= make demo && make check
RELEASE = 12 13
# This program beside its releases. PARTS: see tests/compat/run.bash.
.PHONY: check-compat
check-compat:
	@fs/packaging/deps all-tests
	@$(MAKE) -s -j$$(nproc) all tools
	@tests/compat/run.bash $(PARTS)
clean:
	rm -rf build
.PHONY: all man deps static demo install uninstall deb rpm check-deb check-rpm \
	check-bare clean
