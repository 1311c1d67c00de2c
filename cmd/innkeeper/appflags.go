package main

import (
	"errors"
	"fmt"
	"strings"
)

// appFlags are the flags of commands that read one app, with its key at the client address or with --app at the admin address.
type appFlags struct {
	clientFlags
	App   string `filled:"" placeholder:"ID" help:"Show this app through the admin API, which needs no key."`
	Admin string `default:"127.0.0.1:8180" placeholder:"HOST:PORT" group:"which" help:"Admin address of any node, for --app; also as $INNKEEPER_ADMIN. Default: ${default}."`
	Token string `placeholder:"TOKEN" group:"which" help:"Admin token, for --app; prefer INNKEEPER_ADMIN_TOKEN or INNKEEPER_ADMIN_TOKEN_FILE."`
}

// openAdmin returns the admin address. It refuses a local one beside a remote client address, which belongs to another cluster.
func (f appFlags) openAdmin(w world) (remote, error) {
	base, err := operatorFlags{f.trustFlags, f.Admin, f.Token}.open(w, "admin", f.Admin)
	if err != nil {
		return base, err
	}
	if client, err := baseURL("url", f.URL); err == nil && !onThisMachine(client) && f.Admin == "127.0.0.1:8180" {
		return base, &exitError{exitUsage, errors.New("this needs the admin API, but only the cluster's client address is given; add --admin HOST:PORT")}
	}
	return base, nil
}

// shownApp names the app that the command shows, for messages.
func (f appFlags) shownApp(key string) string {
	if f.App != "" {
		return "app " + printable(f.App)
	}
	if app, _, ok := strings.Cut(key, "."); ok && isKey(key) {
		return "app " + printable(app)
	}
	return "the token's app"
}

// noteDefaultApp names the app if the user has not chosen one.
func (f appFlags) noteDefaultApp(w world) {
	if f.App == "" && f.Key == "" && f.KeyFile == "" {
		fmt.Fprintf(w.stderr, "innkeeper: showing %s, because no key was given; for another app, use --app ID or its key\n", f.shownApp(devKey))
	}
}
