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
	state, messages string // temporary files, or ""
	contents        node.BackupContents
}

func (t takenBackup) remove() {
	os.Remove(t.state)
	os.Remove(t.messages)
}

// take writes temporary files beside path and, unless it is "", beside messages. The path "-" is standard output. It repeats a backup
// that has messages without an owner, because nodes serve an app shortly before they record it.
func (c backupClient) take(ctx context.Context, path, messages string) (takenBackup, error) {
	for began := time.Now(); ; {
		started := time.Now()
		stdout := &notingWriter{to: terminal.Raw(c.env.Stdout)}
		held := bufio.NewWriterSize(stdout, heldBytes)
		taken, err := c.attempt(ctx, path, messages, held)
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

// attempt takes one backup. The caller removes its files, also after an error.
func (c backupClient) attempt(ctx context.Context, path, messages string, stdout io.Writer) (takenBackup, error) {
	if path == "-" {
		return c.stream(ctx, stdout, messages)
	}
	return c.save(ctx, path, messages)
}

// save verifies the files by reading them again.
func (c backupClient) save(ctx context.Context, path, messages string) (t takenBackup, err error) {
	t.state, err = writeTemporary(path, func(to io.Writer) error { return c.write(ctx, to) })
	if err != nil {
		return t, err
	}
	state, err := os.Open(t.state)
	if err != nil {
		return t, err
	}
	defer state.Close()
	source := node.BackupSource{Name: path, MessagesName: messages}
	if messages != "" {
		t.messages, err = writeTemporary(messages, func(to io.Writer) error { return c.writeMessageFile(ctx, to, messages) })
		if err != nil {
			return t, err
		}
		f, err := os.Open(t.messages)
		if err != nil {
			return t, err
		}
		defer f.Close()
		source.Messages = withProgress(c.env, "verifying stored messages", f)
	}
	source.Backup = withProgress(c.env, "verifying", state)
	t.contents, err = node.VerifyBackup(ctx, source)
	return t, err
}

// stream verifies a backup while it writes it.
func (c backupClient) stream(ctx context.Context, stdout io.Writer, messages string) (t takenBackup, _ error) {
	stateFrom, stateTo := io.Pipe()
	messagesFrom, messagesTo := io.Pipe()
	source := node.BackupSource{Name: "from " + c.base.Host, Backup: stateFrom, MessagesName: messages}
	if messages != "" {
		source.Messages = messagesFrom
	}
	var invalid error
	var verifying sync.WaitGroup
	verifying.Go(func() {
		t.contents, invalid = node.VerifyBackup(ctx, source)
		stateFrom.CloseWithError(invalid)
		messagesFrom.CloseWithError(invalid)
	})
	err := c.write(ctx, io.MultiWriter(stdout, stateTo))
	stateTo.CloseWithError(err)
	if err == nil && messages != "" {
		t.messages, err = writeTemporary(messages, func(to io.Writer) error { return c.writeMessageFile(ctx, io.MultiWriter(to, messagesTo), messages) })
	}
	messagesTo.CloseWithError(err)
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
