package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"innkeeper/archive/dump"
	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
	"innkeeper/transport/admin"
)

type BackupCmd struct {
	apiclient.OperatorFlags
	File  string `arg:"" help:"Backup file to create, or - for standard output. The file must not exist."`
	Stale bool   `help:"Back up this node's state without contacting the leader, for example after a loss of quorum."`
	// Messages is another file, since it may be much larger.
	Messages string `filled:"" placeholder:"FILE" help:"Also back up stored messages to this file."`
}

func (BackupCmd) Help() string {
	return `The backup contains occupied channels, retained events, rule cursors, apps, keys, rules and limits. Use --messages to save stored messages to a second file. Each file appears only when it is complete. Backups contain secrets, so protect them accordingly.`
}

// Run writes the files beside their places, checks them, and puts them there when all are whole: a refusal leaves none behind, and the
// same command can be repeated.
func (c BackupCmd) Run(env terminal.Env) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	switch {
	case c.Messages == "-":
		return terminal.UsageError(errors.New("--messages must name a file; only the first backup can go to standard output"))
	case c.File == "-" && terminal.IsTerminal(env.Stdout):
		return terminal.UsageError(errors.New("a backup is binary, and standard output is a terminal; redirect it to a file"))
	}
	for _, path := range []*string{&c.File, &c.Messages} {
		if *path, err = config.ExpandHome(*path); err != nil {
			return err
		}
		if _, err := os.Lstat(*path); *path != "" && *path != "-" && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s already exists", *path)
		}
	}
	u := base.At("backup")
	if c.Stale {
		u.RawQuery = url.Values{"consistency": {"stale"}}.Encode()
	}
	if err := c.CheckToken(env); err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	resp, err := u.Stream(ctx, apiclient.BackupSilence)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var info raftstore.BackupInfo
	var state string // the temporary file; "" for standard output
	if c.File == "-" {
		if err := raftstore.CopyBackup(terminal.Raw(env.Stdout), resp.Body); err != nil {
			return fmt.Errorf("the backup on standard output is incomplete: %s", err.Error()) // not wrapped: a closed pipe is a failure here
		}
	} else {
		if state, err = download(resp.Body, "backup", c.File); err != nil {
			return err
		}
		defer os.Remove(state)
		if info, err = raftstore.CheckBackup(state); err != nil {
			return err
		}
	}
	messages := ""
	if c.Messages != "" {
		resp, err := base.At("backup", "messages").Stream(ctx, apiclient.BackupSilence)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if messages, err = download(resp.Body, "backup", c.Messages); err != nil {
			return err
		}
		defer os.Remove(messages)
		if err := name(messages, c.Messages); err != nil {
			return err
		}
	}
	if state == "" {
		env.Stdout = env.Stderr
	} else if err := name(state, c.File); err != nil {
		if messages != "" {
			err = errors.Join(err, os.Remove(c.Messages))
		}
		return err
	}
	if why := resp.Header.Get(admin.StaleHeader); why != "" {
		fmt.Fprintf(env.Stderr, "innkeeper: the backup may lack the newest changes, see docs/operate/operations.md: %s\n", why)
	}
	if state != "" {
		fmt.Fprintf(env.Stdout, "%s: %s\n", c.File, contents(info))
	}
	if messages != "" {
		fmt.Fprintf(env.Stdout, "%s: stored messages\n", c.Messages)
	} else if c.clusterStoresMessages(ctx, env) {
		fmt.Fprintln(env.Stderr, "innkeeper: warning: the cluster has stored messages, which this backup does not contain; add --messages FILE to save them")
	}
	return nil
}

// clusterStoresMessages reports whether a node that answers in time has messages on disk.
func (c BackupCmd) clusterStoresMessages(ctx context.Context, env terminal.Env) bool {
	ctx, cancel := context.WithTimeout(ctx, sideQueryTimeout)
	defer cancel()
	_, err := eachNode(ctx, env, c.OperatorFlags, func(m cluster.MemberStatus, at apiclient.Client) error {
		if page, _ := storedOn(ctx, at, m.Node, 0); len(page.Messages) > 0 {
			return errFound
		}
		return nil
	})
	return errors.Is(err, errFound)
}

// download writes a backup or an export to a temporary file beside the place where it belongs. The caller removes it.
func download(from io.Reader, what, path string) (file string, err error) {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp") // readable by this user alone
	if err != nil {
		if e, ok := errors.AsType[*fs.PathError](err); ok { // of a name that nobody gave
			err = fmt.Errorf("%s cannot be written: %w", path, e.Err)
		}
		return "", err
	}
	_, err = io.Copy(f, from)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		os.Remove(f.Name())
		return "", fmt.Errorf("the %s was interrupted: %w", what, err)
	}
	return f.Name(), nil
}

// link is os.Link, but for tests: few systems that they run on have a file system without hard links.
var link = os.Link

// name gives a file its final name, and never replaces another file.
func name(from, to string) error {
	err := link(from, to) // refuses to overwrite, unlike a rename
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	// FAT and some network file systems have no hard links. There an empty file takes the name for the moment of the rename.
	f, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Close(), os.Rename(from, to)); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	return nil
}

func contents(i raftstore.BackupInfo) string {
	return fmt.Sprintf("cluster %s as of %s: seq %d, %d channels occupied, %d partitions",
		i.ClusterID, time.UnixMilli(i.TimeMs).UTC().Format(time.RFC3339), i.LastSeq, i.Occupied, i.Partitions)
}

type RestoreCmd struct {
	File    string `arg:"" help:"Backup to restore, or - for standard input."`
	DataDir string `required:"" placeholder:"DIR" help:"Data directory to create; it must be empty or not exist."`
	// Messages is what backup --messages wrote.
	Messages string `filled:"" placeholder:"FILE" help:"Also restore stored messages from this file."`
}

func (RestoreCmd) Help() string {
	return `Creates the first node of a new cluster with the backup's state and a new cluster ID. Start a node on this data directory, and join the others with empty directories. When run as root, the command gives the files to the directory's owner. Event consumers must rebuild their state afterward; see docs/operate/operations.md.`
}

func (c RestoreCmd) restore(ctx context.Context, env terminal.Env) (raftstore.Restored, dump.Counts, error) {
	if c.File != "-" {
		return node.Restore(ctx, c.File, c.Messages, c.DataDir)
	}
	if env.Stdin == nil || terminal.IsTerminal(env.Stdin) {
		return raftstore.Restored{}, dump.Counts{}, terminal.UsageError(errors.New("standard input is a terminal; redirect a backup to it"))
	}
	// A read from standard input cannot be interrupted, so a signal closes a pipe instead.
	from, to := io.Pipe()
	defer from.Close()
	defer context.AfterFunc(ctx, func() { to.CloseWithError(ctx.Err()) })()
	go func() {
		_, err := io.Copy(to, env.Stdin)
		to.CloseWithError(err)
	}()
	return node.RestoreStream(ctx, "on standard input", from, c.Messages, c.DataDir)
}

// Run restores the backup.
func (c RestoreCmd) Run(env terminal.Env) (err error) {
	for _, path := range []*string{&c.File, &c.DataDir, &c.Messages} {
		if *path, err = config.ExpandHome(*path); err != nil {
			return err
		}
	}
	if c.Messages == "-" {
		return terminal.UsageError(errors.New("--messages must name a file; only the first backup can come from standard input"))
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	r, n, err := c.restore(ctx, env)
	if errors.Is(err, context.Canceled) {
		return errors.New("stopped by a signal; nothing was restored")
	}
	if err != nil {
		return err
	}
	if err := handOver(c.DataDir); err != nil {
		fmt.Fprintf(env.Stderr, "innkeeper: the restored files belong to root: %v\nchange their owner to the user that runs the node, for example with: chown -R --reference=%[2]s %[2]s\n", err, c.DataDir)
	}
	if c.Messages != "" {
		fmt.Fprintf(env.Stdout, "restored %d publishes on %d channels\n", n.Publishes, n.Channels)
	}
	if n.Skipped > 0 {
		fmt.Fprintf(env.Stderr, "innkeeper: warning: %d publishes were not restored, because they belong to apps that were created after %s was taken "+
			"and that reuse the ID of an earlier app; to restore them, use the two files of one backup\n", n.Skipped, c.File)
	}
	if n.Unowned > 0 {
		fmt.Fprintf(env.Stderr, "innkeeper: warning: %d apps have restored messages, but were created after %s was taken; their IDs are withheld. "+
			"After the start, list them with: innkeeper apps removals\n", n.Unowned, c.File)
	}
	fmt.Fprintf(env.Stdout, "%s holds node %s of the new cluster %s\nfrom %s\n", c.DataDir, r.NodeID, r.ClusterID, contents(r.Backup))
	return nil
}
