package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/writers"
)

// The scenarios in this file check that configuration changes, deletions and cleanup take effect on every node.

// deletionLimit is how soon deleted messages must be gone from the disks.
const deletionLimit = time.Minute

// staleConfig replaces a key in the files of two nodes while the third is down. The third returns with its old file, which must
// not bring the old key back.
func staleConfig(ctx context.Context, in *injector) error {
	const oldKey, newKey = "demo.old:old-secret", "demo.new:new-secret"
	s := in.striker
	stale, current := s.ps.procs[0], s.ps.procs[1:]
	entry := func(key string) string { return fmt.Sprintf("  - {key: %q, capability: {\"*\": [\"*\"]}}\n", key) }
	change := func(procs []*proc, from, to string) (err error) {
		for _, p := range procs {
			err = errors.Join(err, p.Edit(func(text string) string { return strings.Replace(text, from, to, 1) }), p.Signal(syscall.SIGHUP))
		}
		return err
	}
	if err := errors.Join(change(s.ps.procs, "  keys:\n", "  keys:\n"+entry(oldKey)), awaitKeys(ctx, s.ps.procs, oldKey, newKey)); err != nil {
		return err
	}
	if err := in.killAndRestart([]*proc{stale}, func() error {
		return errors.Join(change(current, entry(oldKey), entry(newKey)), awaitKeys(ctx, current, newKey, oldKey))
	}); err != nil {
		return err
	}
	if err := errors.Join(s.serving(ctx, stale), in.load.awaitHealthy(ctx)); err != nil {
		return err
	}
	pass(ctx, settle) // gives the outdated file time to take effect
	return awaitKeys(ctx, s.ps.procs, newKey, oldKey)
}

// awaitKeys waits until all nodes accept one key and reject another.
func awaitKeys(ctx context.Context, procs []*proc, accepted, rejected string) error {
	for _, p := range procs {
		var good, bad error
		if !poll(ctx, 15*time.Second, func() bool {
			url := "http://" + p.Client + "/channels/keys/messages"
			_, good = call(ctx, "GET", url, accepted, nil)
			_, bad = call(ctx, "GET", url, rejected, nil)
			return good == nil && bad != nil && strings.Contains(bad.Error(), "401")
		}) {
			return fmt.Errorf("%s answers key %s with error %v and key %s with error %v; want none and 401", p.Name, accepted, good, rejected, bad)
		}
	}
	return nil
}

// post publishes one message with the REST API.
func (p *proc) post(ctx context.Context, channel, clientID, data string) error {
	_, err := call(ctx, "POST", "http://"+p.Client+"/channels/"+channel+"/messages", demoKey, map[string]string{"clientId": clientID, "data": data})
	return err
}

// randomText returns at least n bytes that compress poorly.
func randomText(n int) string {
	var b strings.Builder
	for b.Len() < n {
		b.WriteString(rand.Text())
	}
	return b.String()
}

// deleteFreesSpace stores 60 MB, fills all disks, and deletes the messages. Space must return and publishes must be accepted.
func deleteFreesSpace(ctx context.Context, in *injector) error {
	const channels, perChannel, size = 12, 100, 50_000
	ps := in.striker.ps
	name := func(i int) string { return fmt.Sprintf("%s:bulk-%d", writers.Namespace, i%channels) }
	for i := range channels * perChannel {
		if err := ps.procs[0].post(ctx, name(i), "bulk", randomText(size)); err != nil {
			return err
		}
	}
	for _, p := range ps.procs {
		if err := p.volume.fill(volumeBytes / 25); err != nil {
			return err
		}
	}
	if !poll(ctx, 15*time.Second, func() bool { return ps.procs[0].post(ctx, name(0), "bulk", "probe") != nil }) {
		return errors.New("publishes are still accepted although all disks are almost full")
	}
	for i := range channels {
		if _, err := output(ctx, "", ps.bin, "messages", "delete", "demo", name(i), "--admin", ps.procs[0].Admin); err != nil {
			return err
		}
	}
	deleted := time.Now()
	if !poll(ctx, deletionLimit, func() bool { return in.load.Accepting(deleted) && in.load.health(deleted) == nil }) {
		free, err := ps.procs[0].volume.free()
		return errors.Join(err, fmt.Errorf("%v after the deletion, %d MB are free on %s and %w", deletionLimit, free>>20, ps.procs[0].Name, in.load.health(deleted)))
	}
	return nil
}

// deleteErases deletes the messages of one client while a node is down. Their text must vanish from the files of the running
// nodes, and from those of the other node after it returns.
func deleteErases(ctx context.Context, in *injector) error {
	ps := in.striker.ps
	marker := rand.Text() // compression leaves the first occurrence in each block readable
	for i := range storedChannels {
		if err := ps.procs[0].post(ctx, fmt.Sprintf("%s:private-%d", writers.Namespace, i), "ann", marker); err != nil {
			return err
		}
	}
	down, running := ps.procs[0], ps.procs[1:]
	for _, p := range ps.procs {
		if files, err := filesContaining(p.dataDir(), marker); err != nil || len(files) == 0 {
			return errors.Join(err, fmt.Errorf("the text is not readable on %s before the deletion, so its absence would prove nothing", p.Name))
		}
	}
	if err := in.killAndRestart([]*proc{down}, func() (err error) {
		poll(ctx, readyMax, func() bool {
			_, err = output(ctx, "", ps.bin, "messages", "delete", "demo", "--client-id", "ann", "--admin", running[0].Admin)
			return err == nil
		})
		return errors.Join(err, awaitErased(ctx, running, marker))
	}); err != nil {
		return err
	}
	return awaitErased(ctx, ps.procs, marker)
}

func awaitErased(ctx context.Context, procs []*proc, text string) error {
	var left []string
	var err error
	if !poll(ctx, deletionLimit, func() bool {
		pass(ctx, 500*time.Millisecond) // each attempt reads every file
		for _, p := range procs {
			if left, err = filesContaining(p.dataDir(), text); err != nil || len(left) > 0 {
				err = errors.Join(err, fmt.Errorf("the deleted text is still in %v on %s after %v", left, p.Name, deletionLimit))
				return false
			}
		}
		return true
	}) {
		return err
	}
	return nil
}

// filesContaining lists the files below dir that contain text.
func filesContaining(dir, text string) (names []string, err error) {
	files := os.DirFS(dir)
	err = fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !d.IsDir() {
			content, err = fs.ReadFile(files, name)
		}
		if bytes.Contains(content, []byte(text)) {
			names = append(names, name)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the node removed it meanwhile
		}
		return err
	})
	return names, err
}

// surplusWait is how long the nodes may keep copies of partitions that they no longer replicate.
const surplusWait = 5 * time.Minute

// surplusCopies restarts all nodes in turn. Afterwards each message must be stored exactly twice again.
func surplusCopies(ctx context.Context, in *injector) error {
	const namespace, messages = "counted", 60
	s := in.striker
	if _, err := s.ps.procs[0].control(ctx, "POST", "/apps/demo/namespaces", map[string]any{"id": namespace, "persist": "1h"}); err != nil {
		return err
	}
	for i := range messages {
		if err := s.ps.procs[0].post(ctx, fmt.Sprintf("%s:%d", namespace, i), "counter", "text"); err != nil {
			return err
		}
	}
	for _, p := range s.ps.procs {
		if err := errors.Join(in.stop(ctx, p), s.restart(p), in.load.awaitHealthy(ctx)); err != nil {
			return err
		}
	}
	var copies int
	var err error
	if !poll(ctx, surplusWait, func() bool {
		pass(ctx, time.Second)
		copies, err = storedPublishes(ctx, s.ps.procs, namespace)
		return err == nil && copies == 2*messages
	}) {
		return errors.Join(err, fmt.Errorf("%d copies of %d messages are stored %v after a rolling restart, want %d", copies, messages, surplusWait, 2*messages))
	}
	return nil
}

// storedPublishes sums the metric innkeeper_stored_publishes of a namespace over all nodes.
func storedPublishes(ctx context.Context, procs []*proc, namespace string) (sum int, err error) {
	series := fmt.Sprintf(`innkeeper_stored_publishes{app="demo",namespace=%q} `, namespace)
	for _, p := range procs {
		req, err := http.NewRequestWithContext(ctx, "GET", "http://"+p.Admin+"/metrics", nil)
		if err != nil {
			return 0, err
		}
		res, err := ask.Do(req)
		if err != nil {
			return 0, err
		}
		for lines := bufio.NewScanner(res.Body); lines.Scan(); {
			if value, ok := strings.CutPrefix(lines.Text(), series); ok {
				n, _ := strconv.Atoi(value)
				sum += n
			}
		}
		res.Body.Close()
	}
	return sum, nil
}
