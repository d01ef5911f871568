# SPDX-License-Identifier: MIT
# Reads one line of NEW OLD for each turn, and prints the ratio NEW / OLD, its noise
# in percent, and a verdict. Higher values are better if the variable unit is "/s".
#
# The ratio is the geometric mean of the turns. The noise is the half-width of its 99 %
# confidence interval, but at least 2 %, which also applies to a single turn. A difference
# within the noise is "same", or "inconclusive" if the noise exceeds 25 %.

# The 99.5th percentile of Student's t distribution, by its Cornish-Fisher expansion.
function student(df) {
	return 2.576 + 4.917 / df + 8.835 / df ^ 2 + 12.14 / df ^ 3 + 12.06 / df ^ 4
}

$1 + 0 > 0 && $2 + 0 > 0 { sum += logs[++n] = log($1 / $2) }

END {
	if (n == 0 || n < NR) {
		print "- - FAILED"
		exit
	}
	mean = sum / n
	for (i = 1; i <= n; i++)
		squares += (logs[i] - mean) ^ 2
	if (n > 1)
		noise = student(n - 1) * sqrt(squares / (n - 1) / n)
	if (noise < log(1.02))
		noise = log(1.02)
	loss = unit == "/s" ? -mean : mean
	within_noise = noise > log(1.25) ? "inconclusive" : "same"
	printf "%.2f %.0f %s\n", exp(mean), 100 * (exp(noise) - 1),
		(loss > noise ? "WORSE" : loss < -noise ? "better" : within_noise)
}
