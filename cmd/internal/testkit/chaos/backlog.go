package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// backlog upgrades a cluster whose backend is down, and then raises its feature level. The events that wait meanwhile must arrive in order
// and with the IDs that the release gave them, and the cursors that the release issued must keep their meaning.
func (u *upgrade) backlog(ctx context.Context, s *stage) error {
	s.recv.answer(fails)
	crowd := u.gather(s.ps.procs)
	leave, err := crowd.listen(ctx)
	if err != nil {
		return err
	}
	defer leave()
	first, passing := s.ps.procs[0], []string(nil)
	visit := func(p *proc) error { // channels that are occupied now, and vacated during the next step
		var names []string
		for range 20 {
			names = append(names, fmt.Sprintf("passing:%d", len(passing)+len(names)))
		}
		h, err := hold(ctx, p.Client, names...)
		if err == nil {
			h.close()
			passing = append(passing, names...)
		}
		return err
	}
	if err := visit(first); err != nil {
		return err
	}
	released, err := awaitEvents(ctx, first, u.channels+2*len(passing))
	if err != nil {
		return err
	}
	marks, err := bookmarks(ctx, first, released)
	if err != nil {
		return err
	}

	s.ps.bin = u.newer
	order, err := leaderLast(s)
	if err != nil {
		return err
	}
	for _, p := range order {
		if err := errors.Join(u.restart(ctx, s, crowd, p), visit(p), checkBookmarks(ctx, s.ps.procs, marks)); err != nil {
			return fmt.Errorf("after the upgrade of %s: %w", p.Name, err)
		}
	}

	want := u.channels + 2*len(passing)
	logged, err := awaitEvents(ctx, first, want)
	if err != nil {
		return err
	}
	if !slices.Equal(logged[:len(released)], released) {
		return fmt.Errorf("the log no longer begins with the %d events of the release", len(released))
	}
	s.recv.answer(takes)
	missing := func(log []event) int {
		received := plain(log)
		return len(slices.DeleteFunc(slices.Clone(logged), func(e checker.Event) bool { return slices.Contains(received, e) }))
	}
	if !s.recv.wait(2*time.Minute, func(log []event) bool { return missing(log) == 0 }) {
		return fmt.Errorf("%d of %d waiting events have not arrived", missing(s.recv.log()), len(logged))
	}
	if err := expect(s.recv.log(), append(u.names(), passing...), passing); err != nil {
		return fmt.Errorf("state events: %w", err)
	}
	fmt.Printf("ok    %d events waited through the upgrade, %d of them from the release, and arrived in order; its %d cursors work on all nodes\n",
		len(logged), len(released), len(marks))
	return nil
}

// awaitEvents returns the events of the demo app when there are at least n.
func awaitEvents(ctx context.Context, p *proc, n int) (events []checker.Event, err error) {
	if !poll(ctx, 30*time.Second, func() bool {
		events, err = pull(p)
		return len(events) >= n
	}) {
		return nil, errors.Join(err, fmt.Errorf("%d of %d events were logged in 30 s", len(events), n))
	}
	return events, nil
}

// bookmark is a request with a cursor that the release has issued, and the channels that the release returned for it.
type bookmark struct {
	admin    bool
	path     string
	channels []string
}

var (
	nextField   = regexp.MustCompile(`"next": ?"([^"]+)"`)
	nextLink    = regexp.MustCompile(`<\.(/[^>]+)>; rel="next"`)
	channelName = regexp.MustCompile(`"((?:roll|passing):\d+)"`)
)

// fetch returns the channels of a page, and the path of the next page.
func (b bookmark) fetch(ctx context.Context, p *proc) (channels []string, next string, err error) {
	addr := p.Client
	if b.admin {
		addr = p.Admin
	}
	req, err := http.NewRequestWithContext(ctx, "GET", "http://"+addr+b.path, nil)
	if err != nil {
		return nil, "", err
	}
	if name, secret, _ := strings.Cut(demoKey, ":"); !b.admin {
		req.SetBasicAuth(name, secret)
	}
	res, err := ask.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return nil, "", errors.Join(err, fmt.Errorf("GET %s: %s: %.200s", b.path, res.Status, body))
	}
	for _, match := range channelName.FindAllSubmatch(body, -1) {
		channels = append(channels, string(match[1]))
	}
	if match := nextField.FindSubmatch(body); match != nil {
		next = b.path + "&cursor=" + string(match[1])
	} else if match := nextLink.FindStringSubmatch(strings.Join(res.Header.Values("Link"), ",")); match != nil {
		next = match[1]
	}
	return slices.Compact(channels), next, nil
}

// bookmarks returns a position in the middle of the events, and the second page of each listing.
func bookmarks(ctx context.Context, p *proc, events []checker.Event) ([]bookmark, error) {
	marks := []bookmark{{path: fmt.Sprintf("/events?limit=7&after=%d", events[len(events)/2].Seq)}}
	for _, first := range []bookmark{
		{path: "/occupied?limit=7&prefix=roll:"}, {path: "/channels?limit=7&prefix=roll:"}, {admin: true, path: "/channels?limit=7&prefix=roll:&app=demo"},
	} {
		_, next, err := first.fetch(ctx, p)
		if err != nil || next == "" {
			return nil, errors.Join(err, fmt.Errorf("the release has no second page of %s", first.path))
		}
		marks = append(marks, bookmark{admin: first.admin, path: next})
	}
	for i := range marks {
		var err error
		if marks[i].channels, _, err = marks[i].fetch(ctx, p); err != nil || len(marks[i].channels) == 0 {
			return nil, errors.Join(err, fmt.Errorf("the release returns no channels for %s", marks[i].path))
		}
	}
	return marks, nil
}

// checkBookmarks waits until each node returns the same pages as the release. Channels of a restarted node reopen as its clients return.
func checkBookmarks(ctx context.Context, procs []*proc, marks []bookmark) error {
	for _, p := range procs {
		for _, mark := range marks {
			var got []string
			var err error
			if !poll(ctx, 10*time.Second, func() bool {
				got, _, err = mark.fetch(ctx, p)
				return slices.Equal(got, mark.channels)
			}) {
				return errors.Join(err, fmt.Errorf("%s returns %q for %s, and the release returned %q", p.Name, got, mark.path, mark.channels))
			}
		}
	}
	return nil
}
