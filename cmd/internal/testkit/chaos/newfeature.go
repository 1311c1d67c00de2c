package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"innkeeper/cluster/protocol"
)

// A new feature begins. This version is built once more with a command of the log and a frame between nodes that no release knows
// (build tag planted), and replaces three released nodes one after the other under load. While one of them is left the feature
// goes the old way; then the new one begins. A released node that returns afterwards is refused and stops nobody, itself included.

// What nodes with the planted feature log.
const (
	oldWay  = "way=old"
	newWay  = "way=new"
	greeted = `msg="planted frame"`
	refused = "refused a node whose version is below the cluster's feature level"

	refusedRaft = "refused a Raft connection from a node whose version is below the cluster's feature level"
)

// refusesItself is what the second and the third release print when their log has a higher feature level.
var refusesItself = []string{"the cluster uses what this version does not know", "but this version supports only level"}

// buildPlanted builds this version with the planted feature from the sources in dir.
func buildPlanted(ctx context.Context, dir, into string) (string, error) {
	bin := filepath.Join(into, "innkeeper-planted")
	_, err := output(ctx, dir, "go", "build", "-trimpath", "-buildvcs=false", "-tags", "planted", "-o", bin, "./cmd/innkeeper")
	return bin, err
}

// begin runs the feature's beginning under clients and judges what they and the receiver of events saw.
func (u *upgrade) begin(ctx context.Context, s *stage) error {
	crowd := u.gather(s.ps.procs)
	leave, err := crowd.listen(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if !s.recv.wait(30*time.Second, func(l []event) bool { return len(l) >= u.channels }) {
		return fmt.Errorf("%d of %d occupied arrived in 30 s", len(s.recv.log()), u.channels)
	}
	silence := crowd.talk(ctx)
	defer silence()

	fmt.Println("      to a version with a feature that the release does not know:")
	if err := u.plant(ctx, s, crowd); err != nil {
		return err
	}
	fmt.Println("      one of them back to the release, which is refused, and forth:")
	if err := u.comeTooLate(ctx, s, crowd); err != nil {
		return err
	}
	silence()
	crowd.hush(ctx)
	if broken := crowd.broken(); len(broken) > 0 {
		return fmt.Errorf("%d faults, the first: %s", len(broken), broken[0])
	}
	s.recv.wait(rollingDelay+settle, func([]event) bool { return false }) // time for events that must not come
	if err := expect(s.recv.log(), u.names(), nil); err != nil {
		return fmt.Errorf("state events: %w", err)
	}
	fmt.Println("ok    a new command and a new frame begin when all nodes know them; no state event, no message lost")
	return nil
}

// plant replaces all nodes, the leader last.
func (u *upgrade) plant(ctx context.Context, s *stage, crowd talkers) error {
	s.ps.bin = u.planted
	lead, err := s.ps.leading()
	if err != nil {
		return err
	}
	before, err := lead.status()
	if err != nil {
		return err
	}
	level := before.Level
	rest := slices.DeleteFunc(slices.Clone(s.ps.procs), func(p *proc) bool { return p == lead })
	for _, p := range rest {
		if err := u.restart(ctx, s, crowd, p); err != nil {
			return err
		}
		if err := awaitLogged(ctx, p, oldWay); err != nil {
			return err
		}
		if err := awaitLevel(ctx, p, level, lead.id); err != nil {
			return err
		}
	}
	for _, p := range s.ps.procs {
		if logged(p, newWay) {
			return fmt.Errorf("%s used the new command although %s does not know it", p.Name, lead.Name)
		}
	}
	if err := u.restart(ctx, s, crowd, lead); err != nil {
		return err
	}
	for _, p := range s.ps.procs {
		if err := errors.Join(awaitLogged(ctx, p, newWay), awaitLogged(ctx, p, greeted)); err != nil {
			return err
		}
		if err := awaitLevel(ctx, p, protocol.LevelNewest, ""); err != nil {
			return err
		}
	}
	return nil
}

// comeTooLate puts a node that does not lead back to the released version, on its disk, and forth again.
func (u *upgrade) comeTooLate(ctx context.Context, s *stage, crowd talkers) error {
	lead, err := s.ps.leading()
	if err != nil {
		return err
	}
	at := slices.IndexFunc(s.ps.procs, func(p *proc) bool { return p != lead })
	late := s.ps.procs[at]
	if err := late.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-late.Gone():
	case <-time.After(30 * time.Second):
		return fmt.Errorf("%s does not stop", late.Name)
	}
	if err := late.Start(u.older); err != nil {
		return err
	}
	if u.modern {
		// A release that knows feature levels finds the higher level in its own log, names the remedy and exits.
		if err := awaitLogged(ctx, late, refusesItself...); err != nil {
			return err
		}
		s.ps.kill9(late)
		return errors.Join(s.ps.start(late), s.ps.ready(ctx, late))
	}
	if err := awaitLogged(ctx, lead, refused); err != nil {
		return err
	}
	// The released node refuses Raft of the others, which offer it entries that it would not know, and they refuse its own.
	for _, text := range []string{"another protocol version", "connection of another version"} {
		if err := awaitLogged(ctx, late, text); err != nil {
			return err
		}
	}
	if !poll(ctx, 30*time.Second, func() bool {
		return slices.ContainsFunc(s.ps.procs, func(p *proc) bool { return logged(p, refusedRaft) })
	}) {
		return fmt.Errorf("no node logs %q in 30 s", refusedRaft)
	}
	select {
	case <-late.Gone():
		return fmt.Errorf("%s, of the released version, ended instead of waiting for its upgrade: %w", late.Name, late.Process().Alive())
	default:
	}
	if late.IsReady() {
		return fmt.Errorf("%s, of the released version, is ready in a cluster that uses what it does not know", late.Name)
	}
	return u.restart(ctx, s, crowd, late)
}

// awaitLevel waits until a node shows a feature level, and a node that keeps it from rising; "" for none at all.
func awaitLevel(ctx context.Context, p *proc, level int, older string) (err error) {
	var st status
	if !poll(ctx, 30*time.Second, func() bool {
		st, err = p.status()
		return err == nil && st.Level == level && (older == "" && len(st.Older) == 0 || slices.Contains(st.Older, older))
	}) {
		return errors.Join(err, fmt.Errorf("%s shows feature level %d, held back by %v; want %d, held back by %q", p.Name, st.Level, st.Older, level, older))
	}
	return nil
}

// logged says whether a node's log has a text.
func logged(p *proc, text string) bool {
	log, _ := os.ReadFile(filepath.Join(p.Dir, "log"))
	return strings.Contains(string(log), text)
}

// awaitLogged waits until a node's log has one of the texts.
func awaitLogged(ctx context.Context, p *proc, texts ...string) error {
	if !poll(ctx, 30*time.Second, func() bool {
		return slices.ContainsFunc(texts, func(text string) bool { return logged(p, text) })
	}) {
		return fmt.Errorf("%s does not log %q in 30 s", p.Name, texts)
	}
	return nil
}
