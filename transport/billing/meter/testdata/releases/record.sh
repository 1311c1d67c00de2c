#!/usr/bin/env bash
# Plays script_test.go with the meter of each release, and saves the rows that it wrote and the figures that it read from them.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
level=0
for commit in 579bc3d 5716b61 9f16e503 b1188d1c afab5115 bdec04a7 891050c4; do
	level=$((level + 1))
	mkdir "$work/$level"
	git -C "$(git -C "$here" rev-parse --show-toplevel)" archive "$commit" | tar -x -C "$work/$level"
	cd "$(find "$work/$level/transport" -type d -name meter)"
	rm ./*_test.go
	cp "$here"/../../script{,blocks}_test.go .
	if ((level < 3)); then
		echo 'package meter; func compactScript(...any) {}' >scriptblocks_test.go
	fi
	cat >record_test.go <<-END
		package meter
		import ("os"; "testing")
		func TestRecord(t *testing.T) {
			if err := os.WriteFile("$here/0.$level.json", recordScripts(t, $level), 0o644); err != nil { t.Fatal(err) }
		}
	END
	go test -vet=off .
done
