package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"innkeeper/cmd/internal/version"
)

// refusalWatch is how long a refused node must stay unready. It outlasts several elections and the expiry of the node's lease.
const refusalWatch = 15 * time.Second

// refuseOlderRelease replaces one follower of a release that cannot run beside this version. The node must stay unready and name the remedy,
// without disturbing the cluster. The release must then open the node's data directory again.
func (u *upgrade) refuseOlderRelease(ctx context.Context, s *stage) error {
	if err := provision(ctx, s.ps.procs[0], s.recv.url); err != nil {
		return err
	}
	crowd := u.gather(s.ps.procs)
	leave, err := crowd.listen(ctx)
	if err != nil {
		return err
	}
	defer leave()
	u.stored, err = startStoredLoad(ctx, s.ps)
	if err != nil {
		return err
	}
	defer u.stored.Stop()
	silence := crowd.talk(ctx)
	defer silence()
	order, err := leaderLast(s)
	if err != nil {
		return err
	}
	p := order[0]
	id := p.id
	before, err := u.backup(ctx, p, u.older)
	if err != nil {
		return err
	}

	if err := terminate(p); err != nil {
		return err
	}
	if err := p.Start(u.newer); err != nil {
		return err
	}
	reason, err := u.awaitRefusal(ctx, p)
	if err != nil {
		return err
	}
	if poll(ctx, refusalWatch, p.IsReady) {
		return fmt.Errorf("%s is ready beside nodes of %s", p.Name, u.from.Series())
	}
	if err := terminate(p); err != nil {
		return fmt.Errorf("%s did not keep running: %w", p.Name, err)
	}

	if err := errors.Join(s.ps.start(p), s.ps.ready(ctx, p)); err != nil {
		return fmt.Errorf("the release does not open its data directory again: %w", err)
	}
	if p.id != id {
		return fmt.Errorf("%s has returned as node %s instead of %s, so it has lost its data directory", p.Name, p.id, id)
	}
	if err := errors.Join(awaitLevelOnAll(ctx, s, u.foundingLevel()), u.check(ctx, p, before), u.checkStored(ctx, "after the refusal")); err != nil {
		return err
	}
	silence()
	if err := u.checkUndisturbed(ctx, s, crowd); err != nil {
		return err
	}
	fmt.Printf("      %s: %s\n", p.Name, reason)
	fmt.Printf("ok    this version waits beside %s, which then reopens its data directory; no state event, no message lost\n", u.from.Series())
	return nil
}

// awaitRefusal waits until a node's readiness probe names the release and both ways to upgrade, and returns that response.
func (u *upgrade) awaitRefusal(ctx context.Context, p *proc) (reason string, err error) {
	advice := []string{"runs " + u.from.Series(), "upgrade the cluster to " + version.Previous.Series() + " first", "stop all nodes"}
	hasAdvice := func() bool {
		reason, err = p.readiness(ctx)
		for _, part := range advice {
			if !strings.Contains(reason, part) {
				return false
			}
		}
		return true
	}
	if !poll(ctx, 30*time.Second, hasAdvice) {
		return "", errors.Join(err, fmt.Errorf("/readyz of %s says %q, want %q", p.Name, reason, advice))
	}
	return reason, nil
}

// readiness returns the response to a readiness probe.
func (p *proc) readiness(ctx context.Context) (string, error) {
	req, err := http.NewRequestWithContext(ctx, "GET", "http://"+p.Admin+"/readyz", nil)
	if err != nil {
		return "", err
	}
	res, err := ask.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return strings.TrimSpace(string(body)), err
}
