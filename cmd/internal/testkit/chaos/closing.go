package main

import (
	"fmt"
	"os"
	"path/filepath"

	"innkeeper/cluster/secure"
)

// closing makes a program in dir that runs another one whose nodes have a cluster secret and also let in nodes without one, as in the
// first round of closing a cluster. The configuration cannot say so: released nodes read the same file.
func closing(dir, bin string) (string, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "closing")
	script := fmt.Sprintf("#!/bin/sh\n[ \"$1\" != serve ] || export INNKEEPER_CLUSTER_SECRETS=%s,%s\nexec '%s' \"$@\"\n", secure.NewSecret(), secure.Plaintext, bin)
	return path, os.WriteFile(path, []byte(script), 0o700)
}
