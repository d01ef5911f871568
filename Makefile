# ringfs: GNU make, no configure. `make deps` installs what is needed.
# User's CFLAGS, CPPFLAGS, LDFLAGS are added to ours. SAN=address,undefined
# builds with sanitizers, into a folder of its own; O= names another.
prefix ?= /usr/local
bindir ?= $(prefix)/bin
sbindir ?= $(prefix)/sbin
mandir ?= $(prefix)/share/man
unitdir ?= $(prefix)/lib/systemd/system
sysconfdir ?= /etc
COMPLETION = $(prefix)/share/bash-completion/completions/ringfs
SAN    =
O      = build$(if $(SAN),/san)
VERSION = 1.0.0
PKG_CONFIG ?= pkg-config
PKGS   = fuse3 libuv libxxhash libsodium sqlite3 jansson
WARN   = -Wall -Wextra -Wpedantic -Wshadow -Wvla -Wstrict-prototypes \
	 -Wmissing-prototypes -Wwrite-strings -Werror
CFLAGS ?= -O2 -g
XCFLAGS = -std=c11 $(WARN) -I. -D_GNU_SOURCE -DFUSE_USE_VERSION=314 \
	  -isystem /usr/include/uthash \
	  $(shell $(PKG_CONFIG) --cflags $(PKGS) 2>/dev/null) \
	  $(if $(SAN),-fsanitize=$(SAN) -fno-omit-frame-pointer)
LINK   = $(CC) $(LDFLAGS) $(if $(SAN),-fsanitize=$(SAN))
RAFT  ?= -lraft
LIBS   = $(shell $(PKG_CONFIG) --libs $(PKGS) 2>/dev/null) $(RAFT) -linih -lpthread
SRC    = $(wildcard fs/*/*.c ring/*.c ring/*/*.c gossip/*.c gossip/*/*.c)
OBJ    = $(SRC:%.c=$O/%.o)
LIB    = $O/ringfs.a
UNIT   = $(patsubst %.c,$O/%,$(wildcard tests/unit/*/*_test.c))
TOOL   = $(patsubst %.c,$O/%,$(wildcard tests/tools/*.c))
BENCH  = $(patsubst %.c,$O/%,$(wildcard tests/bench/*.c))
SIM    = $O/tests/sim/sim
SIMOBJ = $(patsubst %.c,$O/%.o,$(wildcard tests/sim/*.c))
# The whole node in the simulator has other files and settings below it.
SIMWRAP = openat open close pwrite fdatasync fsync renameat unlinkat mkdirat \
	  statvfs getrandom clock_gettime group_open group_close disk_create \
	  disk_post wal_open wal_room store_open store_write store_copy_open \
	  store_copy_seal store_swap store_remove machine_create \
	  machine_destroy machine_apply placement_plan lease_create \
	  lease_is_held lease_over_ms
HASTY  = $O/tests/chaos/ringfs
SHIM   = $(patsubst %.c,$O/%.so,$(wildcard tests/shim/*.c))
FUZZ   = $(patsubst %.c,$O/%,$(wildcard tests/fuzz/*_fuzz.c))
MAN    = $(wildcard man/*.[1-8])
UNITS  = $(wildcard fs/units/*.service)
CONF   = $(DESTDIR)$(sysconfdir)/ringfs.conf

all: $O/ringfs

deps:
	@.ci/deps

$O/ringfs: $O/fs/cli/main.o $(LIB)
	$(LINK) -o $@ $^ $(LIBS)
$(LIB): $(filter-out $O/fs/cli/main.o,$(OBJ))
	rm -f $@ && $(AR) qcs $@ $^
# One file for any Linux of this architecture, whatever its libraries are.
$O/ringfs-static: $O/fs/cli/main.o $O/fs/cli/static.o $(LIB)
	$(LINK) -static -o $@ $^ $(shell $(PKG_CONFIG) --static --libs \
		$(PKGS:libuv=libuv-static)) -lraft -llz4 -linih
# Tools and most benchmarks stand alone; unit tests and fuzz targets link the parts.
$(TOOL) $(BENCH): %: %.o
	$(LINK) -o $@ $^ $(LIBS)
# One machine starts it thousands of times, in the place of a fleet.
$O/tests/bench/meter: LIBS = -static -lpthread
$O/tests/bench/snapshot: $(LIB)
$(SIM): $(SIMOBJ) $(LIB)
	$(LINK) $(SIMWRAP:%=-Wl,--wrap=%) -o $@ $^ $(LIBS)
$(HASTY): $O/fs/cli/main.o $(HASTY).o $(LIB)
	$(LINK) -Wl,--wrap=group_open -o $@ $^ $(LIBS)
# Loaded into a daemon by LD_PRELOAD; never with sanitizers of its own.
$(SHIM): $O/%.so: %.c Makefile
	@mkdir -p $(@D)
	$(CC) -std=c11 $(WARN) -D_GNU_SOURCE $(CFLAGS) -fPIC -shared -o $@ $<
$(UNIT): %: %.o $(LIB)
	$(LINK) -o $@ $^ $(LIBS)
$(FUZZ): %: %.o $(LIB)
	$(LINK) -fsanitize=fuzzer -o $@ $^ $(LIBS)
$O/fs/%.o: XCFLAGS += -DVERSION='"$(VERSION)"'
$O/%.o: %.c Makefile
	@mkdir -p $(@D)
	$(CC) $(XCFLAGS) $(CPPFLAGS) $(CFLAGS) -MMD -MP -c -o $@ $<
.PRECIOUS: $O/%.o
-include $(OBJ:.o=.d) $(SIMOBJ:.o=.d) $(UNIT:=.d) $(TOOL:=.d) $(BENCH:=.d) $(FUZZ:=.d) $(HASTY).d

static:
	@.ci/deps static
	@$(MAKE) -s $O/ringfs-static
unit: $(UNIT)
tools: $(TOOL) $(SHIM) $(SIM) $(HASTY)
benches: $(BENCH)
fuzzers: $(FUZZ)

# The whole proof; ends with one line "N passed, N failed".
check:
	@.ci/deps test
	@tests/run.bash
lint:
	@tests/lint.bash
layers:
	@tests/layers.bash
# SECONDS of random input for each decoder.
fuzz:
	@tests/fuzz.bash $(or $(SECONDS),60)
# Unit tests with twenty more seeds;
# crashes under load, ROUNDS of them; membership's figures; twenty clusters,
# from SEED on, that are broken for three minutes each; thousands of runs of
# whole nodes in virtual time; an hour of random input for each decoder.
soak: all tools unit
	@for seed in $$(seq 20); do \
		SEED=$$(($(or $(SEED),1) + seed)) tests/run.bash unit || exit; done
	@build/tests/unit/log/group_random_test $(or $(SEED),1) 5000
	@ROUNDS=$(or $(ROUNDS),1000) BATS_TEST_TIMEOUT=86400 bats tests/ring/kill.bats
	@KEYS=1000000 CANCELS=5000 BATS_TEST_TIMEOUT=86400 \
		bats -f 'listed exactly|random cancels' tests/fs
	@MOST=10000 REPEAT=10 tests/bench/swim.bash
	@for seed in $$(seq $(or $(SEED),1) $$(($(or $(SEED),1) + 19))); do \
		tests/chaos.bash $$seed 180 || exit; done
	@ONLY=upgrade tests/chaos.bash $(or $(SEED),1) 180
	@$(SIM) nodes 1-$(or $(SEEDS),5000)
	@$(SIM) nodes --fleet 50 1-20
	@$(SIM) nodes --fleet 1000 1
	@$(SIM) reach 7 1000
	@tests/fuzz.bash 3600
bench: all benches tools
	@tests/bench/page.bash
# The ratios that matter, beside those kept last. KEEP=keep keeps these.
bench-quick: all benches tools
	@tests/bench/quick.bash $(KEEP)
demo:
	@.ci/deps
	@[ -e $O/ringfs ] || echo "make: building ringfs, which takes about a minute"
	@$(MAKE) -s -j$$(nproc) all
	@tests/demo.sh $(PICTURE)

install: all
	install -D -m 755 $O/ringfs $(DESTDIR)$(bindir)/ringfs
	install -d $(DESTDIR)$(sbindir)
	ln -sf $(bindir)/ringfs $(DESTDIR)$(sbindir)/mount.ringfs
	for m in $(MAN); do install -D -m 644 $$m \
		$(DESTDIR)$(mandir)/man$${m##*.}/$${m##*/} || exit; done
	install -D -m 644 fs/cli/ringfs.bash-completion $(DESTDIR)$(COMPLETION)
	install -d $(DESTDIR)$(unitdir) $(DESTDIR)$(sysconfdir)
	install -m 644 $(UNITS) $(DESTDIR)$(unitdir)
	[ -e $(CONF) ] || install -m 644 fs/units/ringfs.conf $(CONF)
uninstall:
	rm -f $(DESTDIR)$(bindir)/ringfs $(DESTDIR)$(sbindir)/mount.ringfs \
		$(DESTDIR)$(COMPLETION) $(UNITS:fs/units/%=$(DESTDIR)$(unitdir)/%)
	for m in $(MAN); do \
		rm -f $(DESTDIR)$(mandir)/man$${m##*.}/$${m##*/}; done
	! cmp -s fs/units/ringfs.conf $(CONF) || rm $(CONF)
# The Debian package, build/ringfs_*.deb. With ARCH=arm64 it is for that architecture.
# This needs crossbuild-essential-arm64, pkgconf:arm64, and the libraries in
# .ci/debian/control for arm64.
deb:
	@.ci/deps deb
	@echo "make: building the package, which takes a minute or two"
	@.ci/deb $(VERSION) $(ARCH)
# One rpm for Fedora, openSUSE and RHEL 9, build/ringfs-*.rpm, built on Debian, too.
rpm:
	@.ci/deps rpm
	@echo "make: building the package, which takes a minute or two"
	@.ci/rpm $(VERSION)
# They are installed, upgraded and removed in a clean Debian, under systemd.
check-deb: deb
	@.ci/deps package
	@tests/package.bash build/ringfs_$(VERSION)_$$(dpkg --print-architecture).deb
check-rpm: rpm
	@.ci/deps package
	@tests/package.bash build/ringfs-$(VERSION)-*.rpm
clean:
	rm -rf build
.PHONY: all deps static unit tools benches fuzzers check lint layers fuzz soak bench \
	bench-quick demo install uninstall deb rpm check-deb check-rpm clean
