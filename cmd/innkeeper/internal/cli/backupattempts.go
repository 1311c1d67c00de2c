package cli

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"innkeeper/actor/std/plural"
	"innkeeper/actor/std/sleep"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node"
)

const (
	// retakePeriod exceeds the time in which a leader records an app. It limits the attempts, because a large cluster can gain an app
	// during each of them.
	retakePeriod = 5 * time.Second
	retakeDelay  = 500 * time.Millisecond
	// quickBackup is the longest attempt that is worth repeating.
	quickBackup = time.Minute
	// heldBytes is how much of a backup is buffered before standard output, so that it can still be discarded.
	heldBytes = 8 << 20
)

// takenBackup is a verified backup.
type takenBackup struct {
	file     string // temporary, or "" for standard output
	contents node.BackupContents
}

func (t takenBackup) remove() { os.Remove(t.file) }

// take writes a temporary file beside path. The path "-" is standard output. It repeats a backup
// that has messages without an owner, because nodes serve an app shortly before they record it.
func (c backupClient) take(ctx context.Context, path string) (takenBackup, error) {
	for began := time.Now(); ; {
		started := time.Now()
		stdout := &notingWriter{to: terminal.Raw(c.env.Stdout)}
		held := bufio.NewWriterSize(stdout, heldBytes)
		taken, err := c.attempt(ctx, path, held)
		repeatable := !stdout.written && started.Sub(began) < retakePeriod && time.Since(started) < quickBackup
		if err == nil && taken.contents.Messages.Unowned > 0 && repeatable {
			taken.remove()
			sleep.For(ctx, retakeDelay) // if ctx ends, the next attempt fails
			continue
		}
		if err == nil {
			err = held.Flush()
		}
		if err == nil {
			warnOfUnowned(c.env, taken.contents)
			return taken, nil
		}
		taken.remove()
		if path == "-" {
			err = fmt.Errorf("the backup on standard output is incomplete: %s", err.Error()) // not wrapped: a closed pipe is a failure here
		}
		return takenBackup{}, err
	}
}

// attempt takes one backup. The caller removes its file, also after an error.
func (c backupClient) attempt(ctx context.Context, path string, stdout io.Writer) (takenBackup, error) {
	if path == "-" {
		return c.stream(ctx, stdout)
	}
	return c.save(ctx, path)
}

// save verifies the file by reading it again.
func (c backupClient) save(ctx context.Context, path string) (t takenBackup, err error) {
	t.file, err = writeTemporary(path, func(to io.Writer) error { return c.write(ctx, to) })
	if err != nil {
		return t, err
	}
	f, err := os.Open(t.file)
	if err != nil {
		return t, err
	}
	defer f.Close()
	t.contents, err = node.VerifyBackup(ctx, node.BackupSource{Name: path, Backup: withProgress(c.env, "verifying", f)})
	return t, err
}

// stream verifies a backup while it writes it.
func (c backupClient) stream(ctx context.Context, stdout io.Writer) (t takenBackup, _ error) {
	from, to := io.Pipe()
	var invalid error
	var verifying sync.WaitGroup
	verifying.Go(func() {
		t.contents, invalid = node.VerifyBackup(ctx, node.BackupSource{Name: "from " + c.base.Host, Backup: from})
		from.CloseWithError(invalid)
	})
	err := c.write(ctx, io.MultiWriter(stdout, to))
	to.CloseWithError(err)
	verifying.Wait()
	return t, cmp.Or(err, invalid)
}

// notingWriter records whether it has been used.
type notingWriter struct {
	to      io.Writer
	written bool
}

func (w *notingWriter) Write(b []byte) (int, error) {
	w.written = true
	return w.to.Write(b)
}

func warnOfUnowned(env terminal.Env, c node.BackupContents) {
	if n := c.Messages.Unowned; n > 0 {
		fmt.Fprintf(env.Stderr, "innkeeper: warning: the backup has the messages of %s whose account it does not record. A restored cluster withholds "+
			"such an app, unless it was in the configuration file and that file's apps are unchanged. List them there with: innkeeper apps removals\n", plural.Count(n, "app"))
	}
}
