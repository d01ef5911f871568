/* SPDX-License-Identifier: MIT */
#include "fs/cli/verb.h"
#include "fs/daemon/upgrade/passed.h"

const struct cli_verb verb_takeover = {.name = "takeover",
				       .main = successor_main};
