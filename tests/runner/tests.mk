# The programs and targets of the tests; included by the Makefile.
UNIT   = $(patsubst %.c,$O/%,$(wildcard tests/unit/*/*_test.c))
TOOL   = $(patsubst %.c,$O/%,$(wildcard tests/tools/*.c))
BENCH  = $(patsubst %.c,$O/%,$(wildcard tests/bench/*.c))
SIM    = $O/tests/sim/sim
SIMOBJ = $(patsubst %.c,$O/%.o,$(wildcard tests/sim/*.c tests/sim/*/*.c))
# The whole node in the simulator has other files and settings below it.
SIMWRAP = openat open close pwrite fdatasync fsync renameat unlinkat mkdirat \
	  statvfs getrandom clock_gettime group_open group_close disk_create \
	  disk_post wal_open wal_room store_open store_write store_copy_open \
	  store_copy_seal store_swap store_remove machine_create \
	  machine_destroy machine_apply placement_plan lease_create \
	  lease_is_held lease_over_ms request_expedite machine_prolongation
HASTY  = $O/tests/chaos/ringfs
# libraft with its assertions, and the program with that library. The linker takes it
# instead of the one in LIBS, because it comes first.
CHECKED_RAFT = $O/checked/raft/libraft.a
CHECKED = $O/checked/ringfs
# The program without the batch runner and the workarounds. It is linked from objects and
# not from the archive, so that any other use of those two folders is an error.
PLAIN  = $O/plain/ringfs
PLAINOBJ = $(patsubst %.c,$O/%.o,$(wildcard tests/lib/plain/*.c))
TRACEOBJ = $(patsubst %.c,$O/%.o,$(wildcard tests/unit/trace/*.c))
SEQUENCEOBJ = $(patsubst %.c,$O/%.o,$(wildcard tests/unit/sequence/*.c))
SHIM   = $(patsubst %.c,$O/%.so,$(wildcard tests/shim/*.c))
FUZZ   = $(patsubst %.c,$O/%,$(wildcard tests/fuzz/*_fuzz.c))

# Tools and most benchmarks stand alone; unit tests and fuzz targets link the parts.
$(TOOL) $(BENCH): %: %.o
	$(LINK) -o $@ $^ $(LIBS)
# One machine starts it thousands of times, in the place of a fleet.
$O/tests/bench/meter: LIBS = -static -lpthread
$O/tests/bench/snapshot $O/tests/tools/conditions $O/tests/tools/lose_voter \
	$O/tests/tools/remember: $(LIB)
$(CHECKED_RAFT): $(RAFT)
	@CC='$(CC)' AR='$(AR)' SAN='$(SAN)' CPPFLAGS="$${CPPFLAGS-} -UNDEBUG" \
		RAFT_ARCHIVE=$(RAFT_DIR)/source fs/packaging/raft $(@D)
$(CHECKED): $O/fs/main.o $(LIB) $(CHECKED_RAFT)
	@ln -sfn ../tests $(@D)/tests # tests look for their tools there
	$(LINK) -o $@ $^ $(LIBS)
$(SIM): $(SIMOBJ) $(LIB) $(CHECKED_RAFT)
	$(LINK) $(SIMWRAP:%=-Wl,--wrap=%) -o $@ $^ $(LIBS)
$(HASTY): $O/fs/main.o $(HASTY).o $(LIB) $(CHECKED_RAFT)
	$(LINK) -Wl,--wrap=group_open -o $@ $^ $(LIBS)
$(PLAIN): $(PLAINOBJ) $(filter-out $O/fs/cli/batch/% $O/fs/workarounds/% $O/fs/cli/static.o,$(OBJ))
	@mkdir -p $(@D) && ln -sfn ../tests $(@D)/tests # tests look for their tools there
	$(LINK) -o $@ $^ $(LIBS)
# Loaded into a daemon by LD_PRELOAD; never with sanitizers of its own.
$(SHIM): $O/%.so: %.c Makefile
	@mkdir -p $(@D)
	$(CC) -std=c23 $(WARN) -D_GNU_SOURCE $(CFLAGS) -fPIC -shared -o $@ $<
$(UNIT): %: %.o $(LIB)
	$(LINK) -o $@ $(filter %.o,$^) $(LIB) $(LIBS)
$O/tests/unit/machine/trace_test: $(TRACEOBJ)
$O/tests/unit/machine/sequence_test $O/tests/fuzz/machine_fuzz: $(SEQUENCEOBJ)
# These have functions of their own in the place of some of gossip's.
$(filter $O/tests/unit/values/%,$(UNIT)): LIBS += -Wl,-z,muldefs
$(FUZZ): %: %.o $(LIB)
	$(LINK) -fsanitize=fuzzer -o $@ $(filter %.o,$^) $(LIB) $(LIBS)
-include $(SIMOBJ:.o=.d) $(UNIT:=.d) $(TOOL:=.d) $(BENCH:=.d) $(FUZZ:=.d) $(HASTY).d \
	$(PLAINOBJ:.o=.d) $(TRACEOBJ:.o=.d) $(SEQUENCEOBJ:.o=.d)

unit: $(UNIT)
tools: $(TOOL) $(SHIM) $(SIM) $(HASTY)
plain: $(PLAIN)
checked: $(CHECKED)
benches: $(BENCH)
fuzzers: $(FUZZ)

# Each ends with one line "N passed, N failed"; README.md says what they run.
check:
	@fs/packaging/deps test
	@tests/run.bash $(RUN_FLAGS) check
check-all:
	@fs/packaging/deps all-tests
	@fs/packaging/deps browser
	@tests/run.bash lint check ci extended
coverage:
	@fs/packaging/deps all-tests
	@tests/run.bash coverage
lint:
	@tests/lint.bash
# clang-tidy on FILES, by default on all C files that are newer than 1.0.0.
tidy: $(RAFT)
	@TIDY_FLAGS='$(XCFLAGS)' tests/runner/tidy.bash $(FILES)
layers: $(OBJ)
	@tests/layers.bash
# SECONDS of random input for each decoder.
fuzz:
	@tests/fuzz.bash $(or $(SECONDS),60)
# SEED, PERCENT and STAGES: see tests/runner/soak.bash.
soak:
	@fs/packaging/deps all-tests
	@$(MAKE) -s -j$$(nproc) all tools unit
	@tests/runner/soak.bash $(STAGES)
.PHONY: check-ssh check-systemd
check-systemd:
	@fs/packaging/deps all-tests
	@fs/packaging/deps package
	@$(MAKE) -s -j$$(nproc) all
	@tests/system/systemd.bash
check-ssh:
	@fs/packaging/deps all-tests
	@fs/packaging/deps bare
	@$(MAKE) -s -j$$(nproc) all tools
	@$(MAKE) -s static
	@BATS_TEST_TIMEOUT=600 bats tests/batch/hosts/slow
.PHONY: check-fleet
check-fleet:
	@fs/packaging/deps all-tests
	@$(MAKE) -s -j$$(nproc) all tools
	@STRICT=1 PRIVATE_MOUNTS=1 BATS_TEST_TIMEOUT=1200 \
		unshare --mount --net bats tests/system/fleet.bats
# FILES: a pattern for the files of the state to damage.
.PHONY: check-damage
check-damage:
	@fs/packaging/deps test
	@$(MAKE) -s -j$$(nproc) all tools
	@STRICT=1 PRIVATE_MOUNTS=1 BATS_TEST_TIMEOUT=1800 FILES='$(FILES)' \
		unshare --mount --net bats tests/system/damage.bats
.PHONY: check-seeds
check-seeds: $(SIM)
	@tests/sim/new_seeds.bash 300
# ROWS: a pattern for the names of the rows to run.
.PHONY: check-overlap
check-overlap:
	@fs/packaging/deps test
	@$(MAKE) -s -j$$(nproc) all
	@tests/system/overlap.bash '$(ROWS)'
.PHONY: check-second-runs
check-second-runs:
	@fs/packaging/deps all-tests
	@$(MAKE) -s -j$$(nproc) all tools
	@tests/system/second_runs.bash '$(ROWS)'
bench:
	@fs/packaging/deps bench
	@$(MAKE) -s -j$$(nproc) all benches $(TOOL) $(SHIM)
	@$(MAKE) -s static
	@tests/bench/measure.bash $(or $(SUITE),page) $(if $(RESUME),resume)
# The ratios that matter, beside those kept last. KEEP=keep keeps these.
bench-quick: all benches tools
	@tests/bench/quick.bash $(KEEP)
.PHONY: unit tools plain checked benches fuzzers check check-all coverage \
	lint tidy layers fuzz soak bench bench-quick

.PHONY: check-dsc check-deb check-rpm check-bare
check-dsc: dsc
	@lintian --allow-root --fail-on error build/ringfs_$(VERSION)-1.dsc
# The packages are built without a network. Then they are installed, upgraded and removed
# in a clean Debian, under systemd.
check-deb:
	@fs/packaging/deps deb
	@fs/packaging/deps package
	@$(MAKE) -s $(RAFT)
	@unshare --net $(MAKE) -s deb
	@for release in $(or $(RELEASE),12 13); do tests/package.bash $$release \
		build/ringfs_$(VERSION)-1_$$(dpkg --print-architecture).deb || exit; done
check-rpm:
	@fs/packaging/deps rpm
	@fs/packaging/deps package
	@$(MAKE) -s $(RAFT)
	@unshare --net $(MAKE) -s rpm
	@tests/package.bash 13 build/ringfs-$(VERSION)-*.rpm
# The package on three booted machines, beside the former release's. TRIALS: see
# tests/system/machines/trials.bash.
.PHONY: check-machines
check-machines: deb
	@fs/packaging/deps machines
	@former=$$(tests/compat/release.bash latest --deb) && \
		tests/system/machines/run.bash build/ringfs_$(VERSION)-1_amd64.deb "$$former" $(TRIALS)
# The tests that depend on the kernel, on Debian's kernels. KERNELS: see
# tests/system/kernels/packages.bash.
.PHONY: check-kernels
check-kernels:
	@fs/packaging/deps kernels
	@$(MAKE) -s -j$$(nproc) all tools
	@tests/system/kernels/run.bash $(KERNELS)
# The package for arm64, on an emulated machine. PARTS: see tests/system/kernels/arm64.bash.
.PHONY: check-arm64
check-arm64:
	@fs/packaging/deps arm64
	@$(MAKE) -s -j$$(nproc) all tools
	@tests/system/kernels/arm64.bash $(PARTS)
# compose.yml and daemonset.yml under podman.
.PHONY: check-containers
check-containers:
	@fs/packaging/deps bare
	@$(MAKE) -s -j$$(nproc) static
	@tests/system/containers.bash
# daemonset.yml and worker.yml on a throw-away cluster. Only the command line can name it,
# because a variable in the environment may have been meant for another program.
.PHONY: check-kubernetes
argument = $(if $(findstring command line,$(origin $1)),$($1))
check-kubernetes: $O/ringfs
	@RINGFS_BIN=$< tests/system/kubernetes.bash \
		$(foreach name,KUBE_CONTEXT IMAGE OLD_IMAGE,'$(call argument,$(name))')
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
# What a release must pass in addition to CI. STAGES: see tests/runner/release.bash.
.PHONY: check-release check-systems
check-release:
	@fs/packaging/deps release
	@tests/runner/release.bash $(STAGES)
# The remaining kernels and Debians, the rpm, arm64, and the booted machines.
check-systems:
	@fs/packaging/deps systems
	@tests/runner/release.bash systems
# A git tag for each release in tests/compat/releases.tsv.
.PHONY: tags
tags:
	@bash -c '. tests/compat/releases.bash && tag_releases'
