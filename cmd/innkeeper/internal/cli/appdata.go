package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
)

type appsDataCmd struct {
	controlFlags
	App string `arg:"" help:"App ID."`
}

func (appsDataCmd) Help() string {
	return `Lists everything that deleting the app would remove from disk. Sizes are uncompressed, and replicas are not counted. The command also works for a former app that still has data.

Example:
  innkeeper apps data shop`
}

// Run prints the size of each kind of data.
func (c appsDataCmd) Run(env terminal.Env) error {
	c.timeout = apiclient.BackupSilence // the node asks the owner of every partition
	return c.show(env, []column{{"KIND", "kind"}, {"ITEMS", "items"}, {"BYTES", "bytes"}}, "GET", nil, "apps", c.App, "data")
}

type appsExportCmd struct {
	apiclient.OperatorFlags
	App  string `arg:"" help:"App ID."`
	File string `arg:"" help:"File to create, or - for standard output. The file must not exist."`
}

func (appsExportCmd) Help() string {
	return `Each line is a JSON object with the fields kind, key and value. The export contains the secrets of keys and rules, and needs the role admin. It omits what a configuration file defines, and messages that are only in memory. It cannot be restored; use innkeeper backup for that.

Example:
  innkeeper apps export shop shop.jsonl`
}

// Run downloads the export. The file appears only when it is complete.
func (c appsExportCmd) Run(env terminal.Env) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	if c.File, err = config.ExpandHome(c.File); err != nil {
		return err
	}
	if _, err := os.Lstat(c.File); c.File != "-" && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s already exists", c.File)
	}
	if err := c.CheckToken(env); err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	resp, err := base.At("v1", "apps", apiclient.Segment(c.App), "export").Stream(ctx, apiclient.BackupSilence)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if c.File == "-" {
		if _, err := io.Copy(env.Stdout, resp.Body); err != nil {
			return fmt.Errorf("the export on standard output is incomplete: %w", err)
		}
		return nil
	}
	temporary, err := download(resp.Body, "export", c.File)
	if err != nil {
		return err
	}
	defer os.Remove(temporary)
	if err := name(temporary, c.File); err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "%s: the data of app %s\n", c.File, terminal.Printable(c.App))
	return nil
}
