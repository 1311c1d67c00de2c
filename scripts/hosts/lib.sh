# What the scripts in this directory share. They source this file.

repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")

# isolate runs the calling script again in new network, mount, process and cgroup namespaces, with an empty directory in $work.
# All processes and mounts end with the namespaces. It then removes the directory and the cgroups.
isolate() {
	if [ -n "${work:-}" ] && [ $$ = 1 ]; then
		trap 'exit 1' INT TERM # process 1 ignores signals by default
		remount_cgroups
		enter_cgroup script
		mount -t tmpfs tmpfs /run
		ip link set lo up
		return
	fi
	work=$(mktemp -d "${TMPDIR:-/var/tmp}/innkeeper-hosts-XXXXXX")
	trap remove_work EXIT
	(
		enter_cgroup "${work##*/}"
		work=$work exec unshare --net --mount --cgroup --pid --mount-proc --kill-child "$0" "$@"
	)
	exit
}

# remount_cgroups makes the root of the cgroup namespace the root of each hierarchy.
remount_cgroups() {
	local mounts directory type options
	mounts=$(grep -E ' /sys/fs/cgroup[^ ]* cgroup2? ' /proc/mounts)
	while read -r _ directory type options _; do
		umount "$directory"
		mount -t "$type" -o "$options" cgroup "$directory"
	done <<<"$mounts"
}

# remove_work waits for the cgroups to empty, because an interrupted script can end before the processes in its namespaces.
remove_work() {
	local parent
	for parent in $(parent_cgroups); do
		[ ! -d "$parent/${work##*/}" ] || await find "$parent/${work##*/}" -depth -type d -exec rmdir {} +
	done
	rm -rf --one-file-system "$work"
}

# parent_cgroups prints where new cgroups are created: below this process's own in each hierarchy of cgroup v1. With only v2, it is the
# root, because a cgroup with processes cannot pass on its controllers.
parent_cgroups() {
	local controllers path root
	[ ! -e /sys/fs/cgroup/cgroup.procs ] || { echo /sys/fs/cgroup && return; }
	while IFS=: read -r _ controllers path; do
		root=/sys/fs/cgroup/${controllers#name=}
		[ -n "$controllers" ] || root=/sys/fs/cgroup/unified
		[ ! -e "$root$path/cgroup.procs" ] || echo "$root$path"
	done </proc/self/cgroup
}

# enter_cgroup moves this shell into a new cgroup.
enter_cgroup() {
	local parent setting
	for parent in $(parent_cgroups); do
		mkdir "$parent/$1"
		for setting in cpuset.cpus cpuset.mems; do # with cgroup v1, they start empty
			[ ! -e "$parent/$setting" ] || cat "$parent/$setting" >"$parent/$1/$setting"
		done
		echo "$BASHPID" >"$parent/$1/cgroup.procs"
	done
}

# block prints the first code block of a language that follows a text in a page of docs/deploy.
block() {
	awk -v marker="$2" -v fence='```'"$3" '
		!seen { seen = index($0, marker); next }
		!inside && $1 == fence { inside = 1; indent = index($0, "`"); next }
		inside && $1 == "```" { exit }
		inside { print substr($0, indent) }
		END { if (!inside) { print FILENAME " has no block after: " marker >"/dev/stderr"; exit 1 } }' "$repository/docs/deploy/$1"
}

# command_of prints the first code span after the first cell, in the first table row that contains a text.
command_of() { grep -m1 -F "$2" "$repository/docs/deploy/$1" | cut -d'|' -f3- | cut -d'`' -f2; }

section() { echo "== $SECONDS s: $*"; }

fail() {
	echo "FAIL: $*" >&2
	exit 1
}

# await repeats a command until it succeeds, for at most two minutes.
await() {
	local deadline=$((SECONDS + 120)) output
	until output=$("$@" 2>&1); do
		[ $SECONDS -lt $deadline ] || fail "timed out: $*"$'\n'"$output"
		sleep 0.5
	done
}

# prints runs a command, which must succeed and print a text.
prints() {
	local output
	output=$("${@:2}" 2>&1) || fail "${*:2}: exit code $?"$'\n'"$output"
	[[ $output == *"$1"* ]] || fail "${*:2}: '$1' is missing in"$'\n'"$output"
}

# refuses runs a command, which must fail and print a text.
refuses() {
	local output
	if output=$("${@:2}" 2>&1); then fail "${*:2} succeeded"$'\n'"$output"; fi
	[[ $output == *"$1"* ]] || fail "${*:2}: '$1' is missing in"$'\n'"$output"
}
