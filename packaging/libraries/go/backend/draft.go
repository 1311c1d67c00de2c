package backend

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

const appendInterval = 40 * time.Millisecond

// errDeferred means that a piece was not written, and should be sent again with the text that follows.
var errDeferred = errors.New("the piece was deferred")

// draft is the text of a streamed reply.
type draft struct {
	grown bell

	mu   sync.Mutex
	text strings.Builder
}

// streamDraft sends text while it is produced, and returns all of it. The source runs on the caller's goroutine, so its panic fails only
// the job.
func streamDraft(ctx context.Context, source iter.Seq2[string, error], write func(op, piece string) error) (text string, err error) {
	d := &draft{grown: make(bell, 1)}
	sending, stop := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		defer stop()
		result <- d.send(sending, write)
	}()
	defer func() {
		stop()
		err = cmp.Or(<-result, err)
	}()
	for piece, err := range source {
		if err != nil || sending.Err() != nil {
			return "", cmp.Or(ctx.Err(), err)
		}
		d.add(piece)
	}
	return d.text.String(), ctx.Err() // a source may end early and quietly when ctx does
}

func (d *draft) add(piece string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.text.WriteString(piece)
	d.grown.ring()
}

// after returns the text that follows the bytes that were sent, without an incomplete last character.
func (d *draft) after(sent int) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	piece := d.text.String()[sent:]
	for i := max(0, len(piece)-utf8.UTFMax); i < len(piece); i++ {
		if !utf8.FullRuneInString(piece[i:]) {
			piece = piece[:i]
		}
	}
	return piece
}

func (d *draft) send(ctx context.Context, write func(op, piece string) error) error {
	for op, sent := "begin", 0; ; {
		select {
		case <-d.grown:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil
		}
		if piece, began := d.after(sent), time.Now(); piece != "" {
			switch err := write(op, piece); err {
			case nil:
				op, sent = "append", sent+len(piece)
			case errDeferred:
				d.grown.ring()
			default:
				return err
			}
			sleep(ctx, appendInterval-time.Since(began))
		}
	}
}
