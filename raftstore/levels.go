package raftstore

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// keyLevel of the stable store keeps the level in force, so that a node knows it before a leader tells it what is committed.
var keyLevel = []byte("innkeeper.level")

// announceAgain is how long a node waits before it tries again to write its row.
const announceAgain = time.Second

// Level is the level in force, as far as this node knows.
func (s *Store) Level() Level { return max(s.knownLevel, s.View().Level) }

// WaitLevel returns nil once the level in force is at least the given one.
func (s *Store) WaitLevel(ctx context.Context, level Level) error {
	for {
		changed := s.tabled.wait()
		if s.Level() >= level {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ctx.Done():
			return ErrClosed
		}
	}
}

// Readers lists the nodes that read the log, with what they announced.
func (s *Store) Readers() []Reader {
	announced := func(node string) (Reader, bool) {
		row, there := s.Row(tableVersions, keyReader+node)
		if !there {
			return Reader{}, false
		}
		return decodeReader(node, row.Value)
	}
	return readersOf(s.View().Members, s.Servers(), announced, s.config.Linked)
}

// Understood is nil when something of a level may be proposed: features ask before they choose the new way. It is an
// OlderError, which names the nodes that are in the way, when they have to go on in the old one.
func (s *Store) Understood(what string, level Level) error {
	if level <= s.Level() {
		return nil
	}
	return refuseOlder(what, level, s.Readers())
}

// admit lets a command pass that all nodes understand. With the first one of a level it raises the level in force, which only a
// leader can.
func (s *Store) admit(ctx context.Context, b []byte) error {
	cmd := command(b[0])
	if sinceLevel[cmd] <= s.Level() {
		return nil
	}
	return s.Require(ctx, "the command "+cmd.String(), sinceLevel[cmd])
}

// Require raises the level in force to need, if all nodes understand it. Features call it, on any node, before they write rows or
// files that an older node would mishandle.
func (s *Store) Require(ctx context.Context, what string, need Level) error {
	for need > s.Level() {
		if err := s.Understood(what, need); err != nil {
			return err
		}
		if s.View().ClusterID == "" { // the members are not known yet
			return ErrNoCluster
		}
		was := uint64(0)
		if row, there := s.Row(tableVersions, keyForce); there {
			was = row.Version
		}
		value := inForce{need, s.config.Release}.append(nil)
		change := &tableChange{Put: Put{Table: tableVersions, Key: keyForce, Value: value}, was: &was}
		v, err := s.writeTable(ctx, change)
		// Several nodes may try concurrently, and only one changes the row. If an answer was lost, this node may have been that one.
		if v.version != 0 && !v.exists || change.uncertain && s.Level() >= need {
			s.log.Info("feature level raised; nodes of older releases are refused from now on", "feature_level", int(need), "feature", what)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRaise repeats the check of Require on the leader, whose list of members is authoritative. Other changes pass.
func (s *Store) checkRaise(c *tableChange) error {
	if c.Table != tableVersions || c.Key != keyForce {
		return nil
	}
	level := decodeInForce(c.Value).level
	return s.Understood(fmt.Sprintf("feature level %d", level), level)
}

// levelApplied runs on raft's FSM goroutine when the level in force may have risen. From its return on nothing of this node
// reaches a process that does not understand it: what it makes possible is proposed later.
func (s *Store) levelApplied() {
	view := s.View()
	if view.Level <= s.seenLevel {
		return
	}
	s.seenLevel = view.Level
	if err := (inForce{view.Level, view.LevelRelease}).beyond(s.config.Level); err != nil {
		s.fail(&FatalError{FatalCommand, err})
		return
	}
	s.stream.closeOlder(view.Level)
	nudge(s.leveled)
}

// keepLevels announces this node, keeps the level in force on its disk, and on the leader forgets nodes that are gone.
func (s *Store) keepLevels(saved Level) {
	again := time.NewTimer(announceAgain)
	defer again.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.leveled:
		case <-again.C:
		}
		if v := s.View(); v.Level > saved {
			s.disk.Set(keyLevel, inForce{v.Level, v.LevelRelease}.append(nil))
			saved = v.Level
		}
		if err := s.announce(); err != nil {
			s.log.Debug("version not announced yet", "error", err)
			again.Reset(announceAgain)
		}
	}
}

// announce writes the row of this node once it is a member, and drops rows of nodes that are none any more.
func (s *Store) announce() error {
	view, self := s.View(), s.config.NodeID
	for _, m := range view.Members {
		if m.Node != self || m.Boot != s.config.Boot || m.State == Dead {
			continue
		}
		value := (&Reader{boot: m.Boot, Level: s.config.Level, Release: s.config.Release}).append(nil)
		if row, there := s.Row(tableVersions, keyReader+self); there && string(row.Value) == string(value) {
			break
		}
		if _, err := s.Put(s.ctx, Put{Table: tableVersions, Key: keyReader + self, Value: value}); err != nil {
			return err
		}
	}
	if !s.IsLeader() {
		return nil
	}
	readers := map[string]bool{}
	for _, r := range s.Readers() {
		readers[r.Node] = true
	}
	rows, _ := s.Rows(tableVersions)
	for _, row := range rows {
		if node, ok := strings.CutPrefix(row.Key, keyReader); ok && !readers[node] {
			if _, err := s.Delete(s.ctx, tableVersions, row.Key); err != nil {
				return err
			}
		}
	}
	return nil
}
