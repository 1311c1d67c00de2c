package backend

import (
	"cmp"
	"context"
	"iter"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

const appendInterval = 40 * time.Millisecond

// draft is the text of a streamed reply.
type draft struct {
	grown bell

	mu   sync.Mutex
	text strings.Builder
	sent int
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

// take returns the text that has not been sent, without an incomplete last character.
func (d *draft) take() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	piece := d.text.String()[d.sent:]
	for i := max(0, len(piece)-utf8.UTFMax); i < len(piece); i++ {
		if !utf8.FullRuneInString(piece[i:]) {
			piece = piece[:i]
		}
	}
	d.sent += len(piece)
	return piece
}

func (d *draft) send(ctx context.Context, write func(op, piece string) error) error {
	for op := "begin"; ; {
		select {
		case <-d.grown:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil
		}
		if piece, began := d.take(), time.Now(); piece != "" {
			if err := write(op, piece); err != nil {
				return err
			}
			op = "append"
			sleep(ctx, appendInterval-time.Since(began))
		}
	}
}
