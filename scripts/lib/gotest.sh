# go_test is "go test" in the root of the repository, and also reports skipped tests to the step that calls it. It needs pipefail.
go_test() { go test "$@" -json | CGO_ENABLED=0 go run ./cmd/internal/testkit/testreport "$@"; }
