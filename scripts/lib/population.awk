# Prints the table of scripts/population. The first file has the runs of the release, and the second has those of the checkout.
# The fields are: "draw", source, seed, class, longest delay, that of the reference, events, repeats, lost events, wrong channels,
# and lost events that are still missing at the end.

function add(class) {
	runs[class] += side
	regret[side, class] += log(($5 + 1) / ($6 + 1))
	lost[side, class] += $9 > 0
	missing[side, class] += $11 > 0
	wrong[side, class] += $10 > 0
}

function row(class,    before, after) {
	before = exp(regret[0, class] / runs[class])
	after = exp(regret[1, class] / runs[class])
	return sprintf("%-18s %5d %7.2f %5.2f %5.2f %6d %4d %6d %4d %6d %4d%s", class, runs[class], before, after, after / before,
		lost[0, class], lost[1, class], missing[0, class], missing[1, class], wrong[0, class], wrong[1, class],
		after > 1.1 * before ? "  more than a tenth worse" : "")
}

{
	side = NR != FNR
	add($4)
	add("all")
}

END {
	print "Each pair has " release " first, and then this checkout. The last three pairs are numbers of runs."
	print "An event is lost if it has not arrived after 400 s, and missing if it has not arrived after 20 minutes either."
	printf "%-18s %5s %13s %5s %11s %11s %11s\n", "class", "runs", "regret", "ratio", "lost", "missing", "wrong"
	fflush()
	for (class in runs)
		if (class != "all")
			print row(class) | "sort"
	close("sort")
	print row("all")
}
