package cli

import (
	"fmt"
	"io"
	"os"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// progress reports how much of a stream has been read. A short operation prints nothing.
type progress struct {
	from        io.Reader
	out         io.Writer
	activity    string
	every       time.Duration
	done, total int64 // total is 0 if it is unknown
	reported    time.Time
}

// withProgress reports on standard error, more often if that is a terminal.
func withProgress(env terminal.Env, activity string, from io.Reader) io.Reader {
	p := &progress{from: from, out: env.Stderr, activity: activity, every: 10 * time.Second}
	if terminal.IsTerminal(env.Stderr) {
		p.every = 2 * time.Second
	}
	if f, ok := from.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			p.total = info.Size()
		}
	}
	return p
}

func (p *progress) Read(b []byte) (int, error) {
	if p.reported.IsZero() {
		p.reported = time.Now()
	}
	n, err := p.from.Read(b)
	p.done += int64(n)
	if err == nil && time.Since(p.reported) >= p.every {
		p.reported = time.Now()
		share := ""
		if p.total > 0 {
			share = fmt.Sprintf(" of %s (%d%%)", formatSize(p.total), 100*p.done/p.total)
		}
		fmt.Fprintf(p.out, "%s: %s%s\n", p.activity, formatSize(p.done), share)
	}
	return n, err
}
