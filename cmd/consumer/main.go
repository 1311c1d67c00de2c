package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"innkeeper/packaging/libraries/go/backend"
)

// saveEvery is how often the file is written while there are changes. What the file lacks is read again.
const saveEvery = time.Second

func main() {
	nodes := flag.String("node", "http://127.0.0.1:8080", "client addresses of nodes, separated by commas")
	key := flag.String("key-file", "", "file with a key of the app, appId.keyId:secret, that has channel-metadata on all channels")
	state := flag.String("state", "", "file to keep the table in")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, strings.Split(*nodes, ","), *key, *state); err != nil {
		fmt.Fprintln(os.Stderr, "consumer:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, nodes []string, keyFile, state string) error {
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return fmt.Errorf("-key-file: %w", err)
	}
	table, err := load(state)
	if err != nil {
		return err
	}
	var saved time.Time
	checkpoint := func() {
		if state != "" && time.Since(saved) >= saveEvery {
			if err := save(state, table); err != nil {
				slog.Error("the table is not saved", "err", err)
			}
			saved = time.Now()
		}
	}
	listed := func() {
		subject := "channels are"
		if len(table.Channels) == 1 {
			subject = "channel is"
		}
		fmt.Printf("%8d  = %d %s occupied\n", table.Seq, len(table.Channels), subject)
		checkpoint()
	}
	err = backend.Watch(ctx, backend.WatchConfig{URLs: nodes, Key: string(key), Set: &table, OnSync: listed}, func(c backend.Change) {
		if !table.Stale { // a listing is printed as one line
			show(c)
			checkpoint()
		}
	})
	if err != nil || state == "" || table.Stale {
		return err
	}
	return save(state, table)
}

func show(c backend.Change) {
	sign := "-"
	if c.Occupied {
		sign = "+"
	}
	fmt.Printf("%8d  %s %q\n", c.Seq, sign, c.Channel)
}

// load reads a table. That there is none yet is no error; one that cannot be read is, since it may be somebody's file.
func load(file string) (t backend.Set, err error) {
	if file == "" {
		return t, nil
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	if err != nil {
		return t, err
	}
	if err := json.Unmarshal(text, &t); err != nil || t.Channels == nil {
		return t, fmt.Errorf("%s holds no table (%v); remove it to rebuild the table", file, err)
	}
	return t, nil
}

// save replaces the file at once: table and seq stay together whatever happens.
func save(file string, t backend.Set) error {
	text, err := json.Marshal(t)
	if err != nil {
		return err
	}
	fresh := filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+".new")
	if err := os.WriteFile(fresh, text, 0o600); err != nil {
		return err
	}
	return os.Rename(fresh, file)
}
