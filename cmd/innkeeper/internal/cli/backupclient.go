package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"innkeeper/archive/stored"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/backupfile"
	"innkeeper/transport/admin"
)

// backupClient downloads and verifies backups. It assembles an archive from two responses.
type backupClient struct {
	env                    terminal.Env
	base                   apiclient.Client
	withoutMessages, stale bool
}

func (c backupClient) write(ctx context.Context, to io.Writer) error {
	if c.withoutMessages {
		return c.writeState(ctx, to)
	}
	archive := backupfile.NewWriter(to)
	if err := c.writeState(ctx, archive.Section(backupfile.State)); err != nil {
		return err
	}
	err := c.writeMessages(ctx, archive.Section(backupfile.Messages))
	_, refused := errors.AsType[*apiclient.Refusal](err)
	switch {
	case err == nil || errors.Is(err, stored.ErrNoneStored):
		return archive.Close()
	case refused || c.stale:
		return fmt.Errorf("%w\nto save everything except the stored messages, take a single backup with --without-messages", err)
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
	if refusal, ok := errors.AsType[*apiclient.Refusal](err); ok && strings.HasPrefix(refusal.Text, "no messages are stored:") {
		return stored.ErrNoneStored
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return copyResponse(to, withProgress(c.env, "saving stored messages", resp.Body), "backup")
}
