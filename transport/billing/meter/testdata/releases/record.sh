#!/usr/bin/env bash
# Plays script_test.go with the meter of each release that has no recording yet, and saves the rows that it wrote and the figures that it read from them.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$(git -C "$here" rev-parse --show-toplevel)
"$root/scripts/releases" | while read -r _ level commit; do
	[ ! -e "$here/0.$level.json" ] || continue
	mkdir "$work/$level"
	git -C "$root" archive "$commit" | tar -x -C "$work/$level"
	cd "$(find "$work/$level/transport" -type d -name meter)"
	rm ./*_test.go
	cp "$here"/../../script{,blocks}_test.go .
	cat >record_test.go <<-END
		package meter
		import ("os"; "testing")
		func TestRecord(t *testing.T) {
			if err := os.WriteFile("$here/0.$level.json", recordScripts(t, $level), 0o644); err != nil { t.Fatal(err) }
		}
	END
	go test -vet=off .
done
