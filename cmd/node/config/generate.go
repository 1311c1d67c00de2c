package config

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"

	"innkeeper/cmd/internal/datadir"
)

// Generated is a secret that Generate made.
type Generated struct{ Path, Secret string }

// Generate creates the files that a configuration file names by ${generated:PATH} and that do not exist, each with a random
// secret. Load reads them and creates none, so a configuration can be checked before the first start. What is wrong with the
// configuration is left for Load to say.
func Generate(path string, environ []string) ([]Generated, error) {
	text, err := readConfig(path)
	if err != nil {
		return nil, nil
	}
	return generate(text, environ)
}

func generate(text []byte, environ []string) ([]Generated, error) {
	var g generator
	_, _ = (&filling{environ: environ, missing: g.create}).Unmarshal(text)
	return g.made, g.err
}

// secretSource returns the text of a file that ${generated:PATH} names and that does not exist.
type secretSource func(path string) (string, error)

// generator creates the missing secrets of a file, and records the results.
type generator struct {
	made []Generated
	err  error
}

func (g *generator) create(path string) (string, error) {
	secret, err := create(path)
	if err != nil {
		g.err = errors.Join(g.err, fmt.Errorf("configuration: cannot generate the secret %s: %w; make its directory writable, or write a secret into that file", path, err))
		return "", err
	}
	g.made = append(g.made, Generated{path, secret})
	return secret, nil
}

// Ungenerated returns the files that Generate would create. Load invents their secrets.
func Ungenerated(path string, environ []string) (files []string) {
	text, _ := readConfig(path) // Load reports errors
	fill := &filling{environ: environ, missing: func(file string) (string, error) {
		files = append(files, file)
		return invent(file)
	}}
	_, _ = fill.Unmarshal(text)
	return files
}

// KeepToken returns the admin token in a file that only its owner can read. It replaces a file that is missing, damaged or readable by
// other users with a new token.
func KeepToken(path string) (string, error) {
	info, err := os.Lstat(path)
	private := err == nil && info.Mode().IsRegular() && (runtime.GOOS == "windows" || info.Mode().Perm()&0o077 == 0)
	if private {
		if token, err := ReadSecret(path); err == nil && generatedForm.MatchString(token) {
			return token, nil
		}
	}
	return create(path)
}

// generatedForm matches the results of rand.Text.
var generatedForm = regexp.MustCompile(`^[A-Z2-7]{26,}$`)

// invent stands for a secret that is generated later.
func invent(string) (string, error) { return rand.Text(), nil }

func exists(path string) bool {
	full, err := ExpandHome(path)
	if err != nil || path == "" {
		return true // reading it says what is wrong
	}
	_, err = os.Stat(full)
	return !errors.Is(err, fs.ErrNotExist)
}

// create writes a new secret, which only its owner can read: the user of this process or, if that is root, the owner of the directory.
// A crash leaves the whole file or none.
func create(path string) (secret string, err error) {
	full, err := ExpandHome(path)
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp(filepath.Dir(full), "."+filepath.Base(full)+"-*")
	if err != nil {
		return "", err
	}
	defer os.Remove(f.Name())
	_ = datadir.InheritOwner(f) // in a container or on NFS, root may be unable to change owners, and can still use the secret itself
	secret = rand.Text()
	_, err = f.WriteString(secret + "\n")
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", err
	}
	return secret, os.Rename(f.Name(), full)
}
