// Package firstcluster tests the steps of docs/deploy/systemd.md with real processes: three hosts with the packaged configuration become
// one cluster despite the common mistakes, and are upgraded from the previous release. The tests need the build tag integration.
package firstcluster
