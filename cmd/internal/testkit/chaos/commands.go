package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"innkeeper/cmd/internal/testkit/process"
)

// commands has the newer program ask each node of a cluster of two versions, also for what only the leader can do. The dashboard of each
// newer node must have the figures of all others.
func (u *upgrade) commands(ctx context.Context, procs []*proc) error {
	now, err := procs[0].status()
	if err != nil {
		return err
	}
	for _, p := range procs {
		for _, c := range []struct{ args, says string }{
			{"cluster status", fmt.Sprintf("%d alive", len(procs))},
			{"cluster members", p.Client},
			{"cluster rules", "CURSOR"},
			{"apps list", settingsApp},
			{fmt.Sprint("cluster repartition ", len(now.Partitions)), "partitions already"}, // reaches the leader, and changes nothing
		} {
			said, err := output(ctx, "", append(strings.Fields(u.newer+" "+c.args), "--admin", p.Admin)...)
			if err != nil {
				said = err.Error()
			}
			if !strings.Contains(said, c.says) {
				return fmt.Errorf("innkeeper %s of this version, asking %s, says %q, want %q", c.args, p.Name, said, c.says)
			}
		}
		if u.runs[p] != u.newer {
			continue
		}
		var told int
		if !poll(ctx, 10*time.Second, func() bool {
			told, err = p.figures(ctx)
			return err == nil && told == len(procs)
		}) {
			return errors.Join(err, fmt.Errorf("the dashboard at %s has the figures of %d nodes, want %d", p.Name, told, len(procs)))
		}
	}
	return nil
}

// figures counts the nodes whose figures a node has for the dashboard.
func (p *proc) figures(ctx context.Context) (n int, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.Admin+"/live", nil)
	if err != nil {
		return 0, err
	}
	res, err := process.Web.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	for lines := bufio.NewReader(res.Body); ; {
		line, err := lines.ReadString('\n')
		text, ok := strings.CutPrefix(line, "data:")
		switch {
		case err != nil:
			return 0, fmt.Errorf("GET /live at %s: %w", p.Name, err)
		case !ok:
			continue
		}
		var summary struct {
			Members []struct{ Figures json.RawMessage }
		}
		err = json.Unmarshal([]byte(text), &summary)
		for _, m := range summary.Members {
			if m.Figures != nil {
				n++
			}
		}
		return n, err
	}
}
