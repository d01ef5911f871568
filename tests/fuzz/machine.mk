# A fast build of machine_fuzz.c, for long runs. README.md describes the targets.
O       = build/fuzz/machine$(if $(SAN),-san)
INPUTS  = build/fuzz/corpus/machine_fuzz
CORPUS  = tests/unit/sequence/corpus.txt
SECONDS = 60
MAX_LEN = 400

MACHINE = $(wildcard ring/machine/*.c ring/machine/*/*.c)
# The coverage of these files says little about the state that an input reaches.
UNGUIDED = $(patsubst %,ring/machine/%.c,answers dump entry order placement \
	   queue/obstacle read rows schema table)
SRC     = $(MACHINE) $(wildcard ring/settings/*.c tests/unit/sequence/*.c) \
	  $(patsubst %,gossip/base/%.c,buf duration fields hash text util) \
	  tests/fuzz/machine_fuzz.c
CLANG   = clang-22 $(if $(SAN),-fsanitize=$(SAN) -fno-sanitize-recover=all)
# Hit counts would reward a script merely for being longer. The mutator combines
# mutations by itself.
FUZZER  = $O/machine_fuzz -use_counters=0 -mutate_depth=1 -timeout=60 \
	  -entropic_scale_per_exec_time=1

run: $O/machine_fuzz seeds
	@mkdir -p build/fuzz/found
	$(FUZZER) -max_total_time=$(SECONDS) -max_len=$(MAX_LEN) -print_final_stats=1 \
		-artifact_prefix=build/fuzz/found/machine_fuzz- $(INPUTS)
seeds:
	@mkdir -p $(INPUTS)
	@awk -v RS= '{ file = "$(INPUTS)/seed-" NR; print >file; close(file) }' $(CORPUS)
corpus: $O/machine_fuzz seeds
	rm -rf $O/merged && mkdir $O/merged
	$(FUZZER) -set_cover_merge=1 $O/merged $(INPUTS)
	awk 'FNR == 1 && NR > 1 { print "" } { print }' $O/merged/* >$(CORPUS)

$O/machine_fuzz: $(SRC:%.c=$O/%.o)
	$(CLANG) -fsanitize=fuzzer -Wl,--gc-sections -o $@ $^ -lxxhash
$(patsubst %.c,$O/%.o,$(filter-out $(UNGUIDED),$(MACHINE))): \
	COVERAGE = -fsanitize-coverage=inline-8bit-counters,pc-table
$O/%.o: %.c
	@mkdir -p $(@D)
	$(CLANG) -std=c23 -I. -D_GNU_SOURCE -isystem /usr/include/uthash -O2 -g1 \
		-ffunction-sections $(COVERAGE) -MMD -MP -c -o $@ $<
-include $(SRC:%.c=$O/%.d)
.PHONY: run seeds corpus
