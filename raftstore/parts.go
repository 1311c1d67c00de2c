package raftstore

import "innkeeper/actor/std/wakeup"

func (s *Store) initParts() {
	s.channels = Channels{store: s, proposer: newProposer(s), collector: collector{store: s}}
	s.events = Events{store: s}
	s.tables = Tables{store: s, changed: wakeup.New()}
	s.membership = Membership{store: s, transferring: make(chan struct{}, 1)}
	s.levels = Levels{store: s, changed: wakeup.New()}
	s.workers = WorkerLog{store: s}
	s.mirroring = Mirroring{store: s}
	s.trimmer = trimmer{store: s}
	s.reads = reads{store: s}
}

// Channels returns the part that proposes transitions and lists channels.
func (s *Store) Channels() *Channels { return &s.channels }

// Events returns the part that reads events and keeps cursors.
func (s *Store) Events() *Events { return &s.events }

// Tables returns the part that reads and writes rows.
func (s *Store) Tables() *Tables { return &s.tables }

// Membership returns the part that changes voters, members and placement.
func (s *Store) Membership() *Membership { return &s.membership }

// Levels returns the part that tracks feature levels.
func (s *Store) Levels() *Levels { return &s.levels }

// Workers returns the part that holds worker groups.
func (s *Store) Workers() *WorkerLog { return &s.workers }

// Mirroring returns the part that serves and updates the stores of gateway nodes.
func (s *Store) Mirroring() *Mirroring { return &s.mirroring }
