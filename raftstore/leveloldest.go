package raftstore

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/fsm"
)

// This version always behaves as at LevelOldest or higher, but it can open a log that has recorded a lower level. This file records
// LevelOldest there. Until then the node gets no lease and commits no command above the recorded level, so the release that wrote the
// data directory can still open it.

const (
	// oldestRetry is the pause between two attempts to record LevelOldest.
	oldestRetry = 50 * time.Millisecond
	// offerTimeout limits the wait for one peer, so that a silent peer does not delay the others for long.
	offerTimeout = time.Second
)

// oldestRow names the previous release, because that is the oldest one to which a refused node can be upgraded.
var oldestRow = fsm.LevelRow{Level: protocol.LevelOldest, Release: protocol.Series(protocol.LevelOldest)}

// OldestRecorded reports whether the log has recorded LevelOldest or a higher level. From then on, no release before the previous one
// can use this node's data directory.
func (l *Levels) OldestRecorded() bool { return l.Recorded() >= LevelOldest }

// WaitOldestRecorded returns nil once OldestRecorded is true.
func (l *Levels) WaitOldestRecorded(ctx context.Context) error {
	return l.store.tables.await(ctx, l.OldestRecorded)
}

// MayJoin reports whether this node may ask to become a member. A node that is not a Raft server receives the log only after it has
// asked, so it may ask as soon as the cluster has accepted LevelOldest. It must still not use a lease before OldestRecorded is true.
func (l *Levels) MayJoin() bool { return l.OldestRecorded() || l.accepted.Load() }

// Refusal returns why the cluster has refused to record LevelOldest, or "" if it has not. The text names the members and the remedy.
func (l *Levels) Refusal() string {
	refusal := l.refusal.Load()
	if refusal == nil || l.OldestRecorded() {
		return ""
	}
	return refusal.Reason
}

// recordOldest runs until the log has recorded LevelOldest.
func (l *Levels) recordOldest() {
	s := l.store
	for {
		applied := s.advanced.wait()
		if l.OldestRecorded() {
			s.changed.Raise() // the node can ask for its lease now
			return
		}
		if s.Leader() != "" && s.View().ClusterID != "" {
			err := l.raise(s.ctx, oldestFeature, l.severityOfOldest())
			l.noteAnswer(err)
			if err != nil && !sleep.For(s.ctx, oldestRetry) {
				return
			}
			continue
		}
		if s.Leader() == "" && s.mirror == nil {
			l.offerOldest()
		}
		select {
		case <-applied:
		case <-time.After(oldestRetry):
		case <-s.ctx.Done():
			return
		}
	}
}

// severityOfOldest keeps a new cluster, which has never had a member, from logging an upgrade.
func (l *Levels) severityOfOldest() slog.Level {
	if len(l.store.View().Members) == 0 {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// offerOldest proposes LevelOldest through each peer, for a node that no leader sends the log to. That is a new node, or a removed one
// whose own Raft configuration still lists it. A peer answers without an error only if it has the level, or leads and permits it.
func (l *Levels) offerOldest() {
	s := l.store
	_, version := l.row()
	for _, peer := range s.config.Peers() {
		if l.accepted.Load() || s.Leader() != "" {
			return
		}
		ctx, cancel := context.WithTimeout(s.ctx, offerTimeout)
		_, err := s.tables.forward(ctx, peer, levelChange(oldestRow, version))
		cancel()
		l.noteAnswer(err)
	}
}

// noteAnswer keeps the outcome of a proposal of LevelOldest. Other errors than a refusal say nothing about the members.
func (l *Levels) noteAnswer(err error) {
	refusal, refused := errors.AsType[*protocol.UnsupportedError](err)
	if err == nil || refused {
		l.accepted.Store(!refused)
		l.refusal.Store(refusal)
	}
}
