// Package centrifugotest tests Innkeeper as a replacement for Centrifugo, from a config.json to the bytes that clients and backends see.
//
// The tests that compare Innkeeper with the real Centrifugo, and the one with a Flask backend, need programs that scripts/centrifugo
// installs. They are skipped without them.
//
// The comparison masks client IDs, sessions, epochs, server and publication versions, and remaining lifetimes. By default, it runs 10
// generated sessions of 150 steps. It also checks that Innkeeper knows every option that "centrifugo defaultenv" prints.
package centrifugotest
