package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"innkeeper/archive/dump"
	"innkeeper/archive/stored"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/backupfile"
	"innkeeper/cmd/node"
	"innkeeper/transport/admin"
)

// backupClient downloads and verifies backups. It assembles archives itself, so they can also be taken from older nodes.
type backupClient struct {
	env        terminal.Env
	base       apiclient.Client
	all, stale bool
}

// save writes a temporary file beside path, and verifies it by reading it again. The caller removes the file.
func (c backupClient) save(ctx context.Context, path string) (temporary string, saved node.BackupContents, err error) {
	temporary, err = writeTemporary(path, func(to io.Writer) error { return c.write(ctx, to) })
	if err != nil {
		return "", saved, err
	}
	f, err := os.Open(temporary)
	if err == nil {
		saved, err = node.VerifyBackup(ctx, node.BackupSource{Name: path, Backup: withProgress(c.env, "verifying", f)})
		f.Close()
	}
	if err != nil {
		os.Remove(temporary)
		return "", saved, err
	}
	return temporary, saved, nil
}

// stream verifies a backup while it writes it to standard output.
func (c backupClient) stream(ctx context.Context, stdout io.Writer) (saved node.BackupContents, _ error) {
	from, to := io.Pipe()
	var invalid error
	var verifying sync.WaitGroup
	verifying.Go(func() {
		saved, invalid = node.VerifyBackup(ctx, node.BackupSource{Name: "from " + c.base.Host, Backup: from})
		from.CloseWithError(invalid)
	})
	err := c.write(ctx, io.MultiWriter(stdout, to))
	to.CloseWithError(err)
	verifying.Wait()
	if err := cmp.Or(err, invalid); err != nil {
		return saved, fmt.Errorf("the backup on standard output is incomplete: %s", err.Error()) // not wrapped: a closed pipe is a failure here
	}
	return saved, nil
}

func (c backupClient) write(ctx context.Context, to io.Writer) error {
	if !c.all {
		return c.writeState(ctx, to)
	}
	archive := backupfile.NewWriter(to)
	if err := c.writeState(ctx, archive.Section(backupfile.State)); err != nil {
		return err
	}
	switch err := c.writeMessages(ctx, archive.Section(backupfile.Messages)); {
	case err == nil || errors.Is(err, stored.ErrNoneStored):
		return archive.Close()
	case c.stale:
		return fmt.Errorf("%w\nto save everything except the stored messages, remove --all", err)
	default:
		return err
	}
}

func (c backupClient) writeState(ctx context.Context, to io.Writer) error {
	request := c.base.At("backup")
	if c.stale {
		request.RawQuery = "consistency=stale"
	}
	resp, err := request.Stream(ctx, apiclient.BackupSilence)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if why := resp.Header.Get(admin.StaleHeader); why != "" {
		fmt.Fprintf(c.env.Stderr, "innkeeper: the backup may lack the newest changes, see docs/operate/backups.md: %s\n", why)
	}
	return copyResponse(to, withProgress(c.env, "saving the partition log and usage", resp.Body), "backup")
}

func (c backupClient) writeMessages(ctx context.Context, to io.Writer) error {
	resp, err := c.base.At("backup", "messages").Stream(ctx, apiclient.BackupSilence)
	if refusal, ok := errors.AsType[*apiclient.Refusal](err); ok && strings.HasPrefix(refusal.Text, "no messages are stored:") { // in all releases
		return stored.ErrNoneStored
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return copyResponse(to, withProgress(c.env, "saving stored messages", resp.Body), "backup")
}

// saveMessages writes the separate file of messages, which is empty if the cluster stores none.
func (c backupClient) saveMessages(ctx context.Context, path string) error {
	temporary, err := writeTemporary(path, func(to io.Writer) error {
		err := c.writeMessages(ctx, to)
		if !errors.Is(err, stored.ErrNoneStored) {
			return err
		}
		fmt.Fprintf(c.env.Stderr, "innkeeper: warning: %s contains no messages, because no namespace sets persist\n", path)
		empty, err := dump.NewWriter(to)
		if err != nil {
			return err
		}
		return empty.Close()
	})
	if err != nil {
		return err
	}
	defer os.Remove(temporary)
	defer backupfile.SyncDir(filepath.Dir(path))
	return name(temporary, path)
}
