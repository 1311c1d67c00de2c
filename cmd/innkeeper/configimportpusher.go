package main

import (
	"fmt"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"innkeeper/cmd/node/config"
	pusherimport "innkeeper/transport/pusher/importer"
)

type importSoketiCmd struct {
	File string `arg:"" help:"soketi's JSON configuration, a .env file with its variables, or - for standard input."`
}

func (importSoketiCmd) Help() string {
	return `The output contains the secrets. Notes about options that were not converted go to standard error.

Example:
  (umask 077; innkeeper config import soketi config.json > innkeeper.yaml)`
}

// Run prints the converted configuration.
func (c importSoketiCmd) Run(w world) error { return importPusher(w, c.File, pusherimport.Soketi) }

type importLaravelCmd struct {
	File string `arg:"" help:"The application's .env file, or - for standard input."`
}

func (importLaravelCmd) Help() string {
	return `The command reads the PUSHER_ or REVERB_ variables, depending on BROADCAST_CONNECTION. The output contains the secret. Notes go to standard error.

Example:
  (umask 077; innkeeper config import laravel .env > innkeeper.yaml)`
}

// Run prints the converted configuration.
func (c importLaravelCmd) Run(w world) error { return importPusher(w, c.File, pusherimport.Laravel) }

func importPusher(w world, path string, convert func(text string) (pusherimport.Result, error)) error {
	full, err := config.ExpandHome(path)
	if err != nil {
		return err
	}
	text, err := readFileOrStdin(w, full)
	if err == nil {
		text, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), text) // editors on Windows write a BOM, or UTF-16
	}
	if err != nil {
		return fmt.Errorf("cannot read the configuration: %w", err)
	}
	imported, err := convert(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if _, _, problems := config.ReadApps(imported.Document["apps"].([]any)); len(problems) > 0 {
		return fmt.Errorf("%s cannot be converted: %v", path, problems[0])
	}
	return printImported(w, imported.Document, imported.Notes)
}
