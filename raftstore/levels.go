package raftstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"innkeeper/raftstore/internal/fsm"
)

// keyLevel of the stable store keeps the level in force, so that a node knows it before a leader tells it what is committed.
var keyLevel = []byte("innkeeper.level")

// announceAgain is how long a node waits before it tries again to write its row.
const announceAgain = time.Second

// requireWait is how long Require waits for the announcements of nodes that have just started.
const requireWait = 5 * time.Second

// Levels tracks the feature levels of all nodes, and raises the level in force.
type Levels struct {
	store   *Store
	stored  Level         // in force according to the disk; constant after the start
	seen    Level         // in force at the last call of applied; owned by Raft's FSM goroutine
	changed chan struct{} // cap 1, for run: the members or the level in force changed
}

// InForce is the level in force, as far as this node knows.
func (l *Levels) InForce() Level { return max(l.stored, l.store.View().Level) }

// Wait returns nil once the level in force is at least the given one.
func (l *Levels) Wait(ctx context.Context, level Level) error {
	return l.store.tables.await(ctx, func() bool { return l.InForce() >= level })
}

// Readers lists the nodes that read the log, with what they announced.
func (l *Levels) Readers() []Reader {
	announced := func(node string) (Reader, bool) {
		row, there := l.store.tables.Row(fsm.TableVersions, keyReader+node)
		if !there {
			return Reader{}, false
		}
		return decodeReader(node, row.Value)
	}
	return readersOf(l.store.View().Members, l.store.membership.Servers(), announced, l.store.config.Linked)
}

// Understood is nil when something of a level may be proposed: features ask before they choose the new way. It is an
// OlderError, which names the nodes that are in the way, when they have to go on in the old one.
func (l *Levels) Understood(what string, level Level) error {
	if level <= l.InForce() {
		return nil
	}
	readers := l.Readers()
	var starting []string
	for _, r := range readers {
		if r.Level >= level {
			continue
		}
		if !l.probablySupports(r, level) {
			return refuseOlder(what, level, readers)
		}
		starting = append(starting, r.Node)
	}
	if starting == nil {
		return nil
	}
	return &OlderError{Pending: true, Reason: fmt.Sprintf("node %s has not announced its version since it started, so %s is not available yet; retry, and start or remove the node if it is down",
		strings.Join(starting, ", "), what)}
}

// probablySupports judges a node that has not announced itself since it started. The evidence is the node's link, or else the announcement
// of its previous boot.
func (l *Levels) probablySupports(r Reader, level Level) bool {
	row, _ := l.store.tables.Row(fsm.TableVersions, keyReader+r.Node)
	last, announced := decodeReader(r.Node, row.Value)
	probable := l.store.config.Linked(r.Node)
	if probable == 0 && announced {
		probable = last.Level
	}
	return probable >= level && !(announced && last.boot == r.boot)
}

// isPending reports whether an error of Understood will probably end without an operator's help.
func isPending(err error) bool {
	older, ok := errors.AsType[*OlderError](err)
	return ok && older.Pending
}

// awaitUnderstood is Understood, but waits up to requireWait for nodes that have just started.
func (l *Levels) awaitUnderstood(ctx context.Context, what string, level Level) error {
	ctx, cancel := context.WithTimeout(ctx, requireWait)
	defer cancel()
	_ = l.store.tables.await(ctx, func() bool { return !isPending(l.Understood(what, level)) }) // after a timeout, Understood names the node
	return l.Understood(what, level)
}

// admit lets a command pass that all nodes understand. With the first one of a level it raises the level in force, which only a
// leader can.
func (l *Levels) admit(ctx context.Context, b []byte) error {
	level := Level(fsm.CommandLevel(b))
	if level <= l.InForce() {
		return nil
	}
	return l.Require(ctx, "the command "+fsm.CommandName(b), level)
}

// Require raises the level in force to need, if all nodes understand it. Features call it, on any node, before they write rows or
// files that an older node would mishandle.
func (l *Levels) Require(ctx context.Context, what string, need Level) error {
	for need > l.InForce() {
		if err := l.awaitUnderstood(ctx, what, need); err != nil {
			return err
		}
		if l.store.View().ClusterID == "" { // the members are not known yet
			return ErrNoCluster
		}
		was := uint64(0)
		if row, there := l.store.tables.Row(fsm.TableVersions, fsm.KeyLevel); there {
			was = row.Version
		}
		value := fsm.LevelRow{Level: int(need), Release: l.store.config.Release}.Encode()
		change := &fsm.TableChange{Put: Put{Table: fsm.TableVersions, Key: fsm.KeyLevel, Value: value}, Was: &was}
		v, err := l.store.tables.write(ctx, change)
		// Several nodes may try concurrently, and only one changes the row. If an answer was lost, this node may have been that one.
		if v.Version != 0 && !v.Exists || v.uncertain && l.InForce() >= need {
			l.store.log.Info("feature level raised; nodes of older releases are refused from now on", "feature_level", int(need), "feature", what)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRaise repeats the check of Require on the leader, whose list of members is authoritative. Other changes pass.
func (l *Levels) checkRaise(c *fsm.TableChange) error {
	if c.Table != fsm.TableVersions || c.Key != fsm.KeyLevel {
		return nil
	}
	level := Level(fsm.DecodeLevelRow(c.Value).Level)
	return l.Understood(fmt.Sprintf("feature level %d", level), level)
}

// applied runs on raft's FSM goroutine when the level in force may have risen. From its return on nothing of this node
// reaches a process that does not understand it: what it makes possible is proposed later.
func (l *Levels) applied() {
	view := l.store.View()
	if view.Level <= l.seen {
		return
	}
	l.seen = view.Level
	if err := checkSupported(view.levelRow(), l.store.config.Level); err != nil {
		l.store.fail(&FatalError{FatalCommand, err})
		return
	}
	l.store.stream.CloseOlder(int(view.Level))
	nudge(l.changed)
}

// run announces this node, keeps the level in force on its disk, and on the leader forgets nodes that are gone.
func (l *Levels) run(saved Level) {
	again := time.NewTimer(announceAgain)
	defer again.Stop()
	for {
		select {
		case <-l.store.ctx.Done():
			return
		case <-l.changed:
		case <-again.C:
		}
		if v := l.store.View(); v.Level > saved {
			l.store.disk.Set(keyLevel, v.levelRow().Encode())
			saved = v.Level
		}
		if err := l.announce(); err != nil {
			l.store.log.Debug("version not announced yet", "error", err)
			again.Reset(announceAgain)
		}
	}
}

// announce writes the row of this node once it is a member, and drops rows of nodes that are none any more.
func (l *Levels) announce() error {
	view, self := l.store.View(), l.store.config.NodeID
	for _, m := range view.Members {
		if m.Node != self || m.Boot != l.store.config.Boot || m.State == Dead {
			continue
		}
		value := (&Reader{boot: m.Boot, Level: l.store.config.Level, Release: l.store.config.Release}).append(nil)
		if row, there := l.store.tables.Row(fsm.TableVersions, keyReader+self); there && string(row.Value) == string(value) {
			break
		}
		if _, err := l.store.tables.Put(l.store.ctx, Put{Table: fsm.TableVersions, Key: keyReader + self, Value: value}); err != nil {
			return err
		}
	}
	if !l.store.IsLeader() {
		return nil
	}
	readers := map[string]bool{}
	for _, r := range l.Readers() {
		readers[r.Node] = true
	}
	rows, _ := l.store.tables.Rows(fsm.TableVersions)
	for _, row := range rows {
		if node, ok := strings.CutPrefix(row.Key, keyReader); ok && !readers[node] {
			if _, err := l.store.tables.Delete(l.store.ctx, fsm.TableVersions, row.Key); err != nil {
				return err
			}
		}
	}
	return nil
}
