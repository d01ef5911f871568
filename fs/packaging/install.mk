# Installation and packages; included by the Makefile.
# PREFIX is another spelling of prefix. Ignore it in the environment, where other tools
# set it for their own use.
ifeq ($(origin PREFIX),command line)
prefix = $(PREFIX)
endif
prefix ?= /usr/local
# Directories may contain spaces. as_word hides them from make's functions, as_path brings
# them back, and dest gives the place of a file in the form that the shell needs.
SPACE := $(subst ,, )
HASH := \#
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
UNITS  = $(wildcard fs/packaging/units/*.service fs/packaging/units/*.socket)
EXAMPLES = $(wildcard man/examples/*)
# Other names of pages, as LINK:PAGE.
MAN_ALIASES = mount.ringfs.8:ringfs-mount.8 ringfs.conf.5:ringfs-mount.8 \
	ringfs-attributes.5:ringfs-tree.5 ringfs-queues.7:ringfs-queue.5 \
	ringfs-recipes.7:ringfs-programming.7 ringfs-run.1:ringfs-work.1 \
	ringfs-special.7:ringfs-limits.7 ringfs-upgrade.7:ringfs-operating.7
# A subcommand that is a section of a page gets a link to it, as in
# ringfs-submit.1:ringfs-jobs.1, unless that would hide another page, such as ringfs-queue(5).
VERB_LINKS = $(shell for page in $(wildcard man/*.[1-8].md); do name=$$(basename $$page .md); \
	for verb in $$(sed -n 's/^$(HASH)\{3\} ringfs \([a-z-]*\)$$/\1/p' $$page); do \
		echo ringfs-$$verb.1:$$name; \
	done; done)
HIDING_LINKS = $(foreach name,$(notdir $(MAN)) $(MAN_ALIASES), \
	$(basename $(firstword $(subst :, ,$(name)))).1:%)
MAN_LINKS = $(MAN_ALIASES) $(filter-out $(HIDING_LINKS),$(VERB_LINKS)) ringfs-mount.1:ringfs-mount.8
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

# The static program is the one that is sent to other hosts. Without `make static`, it is
# built under another name, so that installing does not change what $O/ringfs sends.
BUILT_STATIC = $(or $(wildcard $O/ringfs-static),$O/ringfs-to-install)
install: all $(wildcard $O/ringfs-static)
	$(check_dirs)
	install -D -m 755 $O/ringfs $(PROGRAM)
	rm -f $(STATIC)
	@$(MAKE) -s $(BUILT_STATIC) >/dev/null 2>&1 || { rm -f $O/ringfs-to-install; echo \
		"make: 'make static' fails, so hosts of 'map -S' need the libraries of this machine"; }
	[ ! -e $(BUILT_STATIC) ] || install -D -m 755 $(BUILT_STATIC) $(STATIC)
	[ ! -e $O/licenses ] || install -D -m 644 -t $(DOCDIR)/licenses $O/licenses/*
	for d in $(HELPERS); do mkdir -p "$$d" && \
		ln -sf '$(bindir)/ringfs' "$$d/mount.ringfs" || exit; done
	$(if $(PAGES),,@echo "make: lowdown is missing, so the manual is not installed")
	for m in $(PAGES); do install -D -m 644 $$m \
		$(MANDIR)/man$${m##*.}/$${m##*/} || exit; done
	for l in $(if $(PAGES),$(MAN_LINKS)); do link=$${l%:*} page=$${l#*:}; \
		ln -sf ../man$${page##*.}/$$page $(MANDIR)/man$${link##*.}/$$link || exit; done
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
	for l in $(MAN_LINKS); do link=$${l%:*}; rm -f $(MANDIR)/man$${link##*.}/$$link; done
	! cmp -s fs/packaging/units/ringfs.conf $(CONF) || rm $(CONF)
# The Debian package, build/ringfs_*.deb. With ARCH=arm64 it is for that architecture;
# ringfs-operating(7) says what that needs.
deb: dsc
	@echo "make: building the package, which may take a few minutes"
	@fs/packaging/deb $(VERSION) $(ARCH)
# The Debian source package: build/ringfs_*.dsc, and the two archives that it names.
dsc:
	@fs/packaging/deps deb
	@$(MAKE) -s dist
	@fs/packaging/dsc $(VERSION)
# One rpm for Fedora, openSUSE and RHEL 9, build/ringfs-*.rpm, built on Debian, too.
rpm:
	@fs/packaging/deps rpm
	@$(MAKE) -s dist
	@echo "make: building the package, which may take a few minutes"
	@fs/packaging/rpm $(VERSION)
# The sources of ringfs and of libraft, build/ringfs-VERSION.tar.gz. It builds
# without a network. Building the library has verified its sources.
dist: $(RAFT)
	@fs/packaging/dist $(VERSION) $(RAFT_DIR)/source
.PHONY: install uninstall dist dsc deb rpm
