// Package centrifugotest tests Innkeeper as a replacement for Centrifugo, from a config.json to the bytes that clients and backends see.
//
// The tests that compare Innkeeper with the real Centrifugo, and the one with a Flask backend, need programs that scripts/centrifugo
// installs. They are skipped without them.
package centrifugotest
