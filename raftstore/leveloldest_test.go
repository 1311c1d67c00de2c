package raftstore

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// stoppedCluster returns three stopped nodes whose logs have recorded a level, which node n2 has also announced.
func stoppedCluster(t *testing.T, recorded Level, config func(*Config)) *testCluster {
	c := &testCluster{t: t, net: newTestNet(), disks: map[string]*MemDisk{}, stores: map[string]*Store{}, config: config, fatal: make(chan error, 16)}
	var servers raft.Configuration
	for _, id := range []string{"n0", "n1", "n2"} {
		servers.Servers = append(servers.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id + ":1")})
	}
	level := fsm.LevelRow{Level: int(recorded), Release: protocol.Series(int(recorded))}
	entries := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(servers)}}
	for _, command := range [][]byte{
		fsm.EncodeInit("0123456789abcdef", testPartitions),
		fsm.EncodeTableChange(*levelChange(level, 0)),
		fsm.EncodeTableChange(fsm.TableChange{Put: Put{Table: fsm.TableVersions, Key: keyReader + "n2", Value: announcement{"old", recorded, level.Release}.encode()}}),
	} {
		entries = append(entries, &raft.Log{Index: uint64(len(entries) + 1), Term: 1, Data: command})
	}
	for _, server := range servers.Servers {
		id := string(server.ID)
		c.disks[id] = NewMemDisk()
		c.disks[id].SetNodeID(id)
		session, err := c.disks[id].storage().Start()
		must(t, err)
		must(t, session.StoreLogs(entries))
		must(t, session.SetUint64([]byte("CurrentTerm"), 1))
		must(t, session.Set(disk.KeyLevel, level.Encode()))
		must(t, session.Close())
	}
	return c
}

// forwardFunc implements Forwarder.
type forwardFunc func(ctx context.Context, node string, request []byte) ([]byte, error)

func (f forwardFunc) Forward(ctx context.Context, node string, request []byte) ([]byte, error) {
	return f(ctx, node, request)
}

func TestOldLogRecordsTheOldestLevelWithoutAnAbsentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := stoppedCluster(t, 3, func(c *Config) { c.Boot, c.Release = "new", "1.2.3" })
		defer c.close()
		levels := c.open("n0").Levels()
		synctest.Wait()
		if levels.InForce() != LevelOldest || levels.Recorded() != 3 || levels.OldestRecorded() || levels.MayJoin() {
			t.Errorf("without a quorum: level %d in force, %d recorded, may join: %v", levels.InForce(), levels.Recorded(), levels.MayJoin())
		}
		c.open("n1")
		must(t, levels.WaitOldestRecorded(t.Context()))
		if levels.Recorded() != LevelOldest || levels.Release() != protocol.Series(protocol.LevelOldest) || !levels.MayJoin() {
			t.Errorf("with a quorum: level %d of release %s recorded, may join: %v", levels.Recorded(), levels.Release(), levels.MayJoin())
		}
		until(t, "the level is on the disk", func() bool {
			saved, _ := c.stores["n0"].disk.Get(disk.KeyLevel)
			return fsm.DecodeLevelRow(saved) == oldestRow
		})
	})
}

func TestNodeWithoutAQuorumLeavesAnOldDirectoryAtItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := stoppedCluster(t, 3, nil)
		defer c.close()
		s := c.open("n0")
		last := s.raft.LastIndex()
		ctx, cancel := context.WithTimeout(t.Context(), 10*s.config.ApplyTimeout)
		defer cancel()
		err := s.Levels().WaitOldestRecorded(ctx)
		saved, _ := s.disk.Get(disk.KeyLevel)
		if err == nil || fsm.DecodeLevelRow(saved).Level != 3 || s.raft.LastIndex() != last {
			t.Errorf("error %v, level %+v on the disk, last index %d after %d", err, fsm.DecodeLevelRow(saved), s.raft.LastIndex(), last)
		}
	})
}

// A removed node still finds itself in its own Raft configuration, and no leader contacts it.
func TestNodeThatIsNotAServerMayJoinOnceTheLevelIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reason = "node n9 runs 0.9.0, which does not support the level"
		upgraded := make(chan struct{})
		var c *testCluster
		c = stoppedCluster(t, 3, func(config *Config) {
			if config.Disk.NodeID() != "n2" {
				return
			}
			config.Peers = func() []string { return []string{"n0", "n1"} }
			config.Forward = forwardFunc(func(ctx context.Context, node string, request []byte) ([]byte, error) {
				select {
				case <-upgraded:
					return c.net.Forward(ctx, node, request)
				default: // as a leader of the previous release answers while it has an older member
					return appendRefusal(nil, &protocol.UnsupportedError{Reason: reason}), nil
				}
			})
		})
		defer c.close()
		c.open("n0")
		c.open("n1")
		_, leader := c.leader()
		must(t, leader.Membership().Remove(t.Context(), "n2", ""))
		time.Sleep(15 * time.Second) // of the bubble, in which Raft makes a last attempt to send the log to the removed server

		removed := c.open("n2")
		levels := removed.Levels()
		until(t, "the node knows why it waits", func() bool { return levels.Refusal() == reason })
		if levels.MayJoin() {
			t.Error("the node may join although the level was refused")
		}
		close(upgraded)
		until(t, "the node may join", levels.MayJoin)
		listed := slices.ContainsFunc(removed.Membership().Servers(), func(s ServerInfo) bool { return s.ID == "n2" })
		if !listed || levels.OldestRecorded() || levels.Refusal() != "" {
			t.Errorf("before it has the log: a server %v, recorded %v, refusal %q", listed, levels.OldestRecorded(), levels.Refusal())
		}
		must(t, leader.Membership().AddNonvoter(t.Context(), "n2", "n2:1"))
		must(t, levels.WaitOldestRecorded(t.Context()))
	})
}
