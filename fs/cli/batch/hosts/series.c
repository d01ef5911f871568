/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/series.h"

#include <stdlib.h>
#include <string.h>

static int compare_worth(const void *a, const void *b)
{
	const struct abandoned *x = a, *y = b;

	if (x->n_results != y->n_results)
		return x->n_results < y->n_results ? -1 : 1;
	if (x->used_s != y->used_s)
		return x->used_s < y->used_s ? -1 : 1;
	return strcmp(x->name, y->name);
}

size_t series_choose_surplus(struct abandoned *all, size_t n)
{
	if (n <= SERIES_KEPT_MAX)
		return 0;
	qsort(all, n, sizeof(*all), compare_worth);
	return n - SERIES_KEPT_MAX;
}
