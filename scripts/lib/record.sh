# Records the result of each step outside the checkout, so that a run can continue and a release knows what it lacks. scripts/test sources
# this file. Each line of the record has these fields, separated by tabs: time, commit, step, seed, result, seconds, skipped tests.
# A result is ok, failed or skipped. The lines of the step "nightly" have began or ended instead.

record=${TEST_RECORD:-${XDG_STATE_HOME:-${HOME:-/tmp}/.local/state}/innkeeper/test-results.tsv}
mode= # release or nightly, in the runs that leave out steps

# tested_commit prints the commit of the checkout. It adds "+modified" if files differ from it, and those results count for no commit.
# The inputs that a fuzzer has found are not a difference.
tested_commit() {
	local commit changes
	commit=$(git rev-parse HEAD 2>/dev/null) || { echo unknown+modified && return; }
	changes=$(git --no-optional-locks status --porcelain --untracked-files=all | grep -v '^?? .*/testdata/fuzz/' || true)
	echo "$commit${changes:++modified}"
}

require_commit() {
	[[ $(tested_commit) == *+modified ]] || return 0
	echo "scripts/test: results belong to a commit, but the checkout has changes; commit or stash what 'git status' lists" >&2
	exit 2
}

# record_result COMMIT STEP RESULT SECONDS [SKIPPED-TESTS] appends a line. COMMIT is what tested_commit printed when the step began.
record_result() {
	local commit=$1
	[ "$3" != ok ] || [ "$commit" = "$(tested_commit)" ] || commit=${commit%+modified}+modified
	{
		mkdir -p "$(dirname "$record")" &&
			printf '%s\t%s\t%s\t%s\t%s\t%s\t%s\n' "$(date -u +%FT%TZ)" "$commit" "$2" "$seed" "$3" "$4" "${5:-0}" >>"$record"
	} 2>/dev/null || echo "scripts/test: $record is not writable, so the result of $2 is not recorded; set TEST_RECORD" >&2
}

# kept_log STEP prints where the output of a step's latest failure in a release or a night is kept.
kept_log() { echo "$record.$1.log"; }

# on_commit prints "STEP SEED RESULT" for each line of this commit, oldest first.
on_commit() { [ ! -e "$record" ] || awk -F'\t' -v commit="$(tested_commit)" '$2 == commit { print $3, $4, $5 }' "$record"; }

# verdict STEP prints ok, "failed SEED", skipped or nothing. A failure stands until the step passes with the same seed.
verdict() {
	on_commit | awk -v step="$1" '
		$1 != step { next }
		$3 == "failed" { failed[$2] }
		$3 == "ok" { delete failed[$2]; result = "ok" }
		$3 == "skipped" && result == "" { result = "skipped" }
		END { for (seed in failed) result = "failed " seed; print result }'
}

# earlier_result STEP prints the recorded result if this run leaves the step out.
earlier_result() {
	case $mode in
	release) [ "$(verdict "$1")" != ok ] || echo ok ;;
	nightly)
		on_commit | awk -v step="$1" -v seed="$seed" '
			$1 == "nightly" { result = "" }
			$1 == step && $2 == seed && $3 != "skipped" { result = $3 }
			END { print result }'
		;;
	esac
}

# seed_of STEP prints the seed for a step. A release repeats a failed step with the seed that has failed.
seed_of() {
	local result= failed_seed=
	[ "$mode" != release ] || read -r result failed_seed <<<"$(verdict "$1")"
	echo "${failed_seed:-$seed}"
}

# begin_night continues an interrupted night on this commit, with its seed, unless NIGHTLY_SEED names another. Otherwise it begins one.
begin_night() {
	local interrupted
	interrupted=$(on_commit | awk '$1 == "nightly" { seed = $3 == "began" ? $2 : "" } END { print seed }')
	mode=nightly night_commit=$(tested_commit) seed=${NIGHTLY_SEED:-${interrupted:-$seed}}
	[ "$seed" = "$interrupted" ] || record_result "$night_commit" nightly began 0
}
end_night() { record_result "$night_commit" nightly ended "$SECONDS"; }

# last_pass STEP describes the latest success of a step on any commit.
last_pass() {
	[ ! -e "$record" ] || awk -F'\t' -v step="$1" '
		$3 == step && $5 == "ok" && $2 !~ /modified/ { text = sprintf("; it passed on %.8s in %d s", $2, $6) }
		END { printf "%s", text }' "$record"
}

# list_missing STEP... prints those steps that have not passed on this commit, and fails if there are any.
list_missing() {
	local name result failed_seed missing=0
	for name; do
		read -r result failed_seed <<<"$(verdict "$name")"
		case $result in
		ok) continue ;;
		failed) printf '%-23s failed; repeat it with: NIGHTLY_SEED=%s scripts/test %s\n' "$name" "$failed_seed" "$name" ;;
		skipped) printf '%-23s skipped, because this machine lacks something; "scripts/test %s" says what\n' "$name" "$name" ;;
		*) printf '%-23s not run%s\n' "$name" "$(last_pass "$name")" ;;
		esac
		missing=$((missing + 1))
	done
	echo "$(($# - missing)) of $# required steps have passed on $(tested_commit), according to $record"
	[ $missing = 0 ]
}
