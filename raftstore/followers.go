package raftstore

import (
	"slices"

	"github.com/hashicorp/raft"
)

// followers sends the requests that a leader makes outside the Raft library. Nodes of every release understand them.
type followers struct{ store *Store }

// voters lists the voters except this node.
func (f followers) voters() []ServerInfo {
	return slices.DeleteFunc(slices.Clone(f.store.membership.Servers()), func(s ServerInfo) bool { return !s.Voter || s.ID == f.store.config.NodeID })
}

func (f followers) header() raft.RPCHeader {
	self := []byte(f.store.config.NodeID)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: self, Addr: self}
}

type pingResult struct {
	server    ServerInfo
	lastIndex uint64 // of the server's log
	err       error
}

// ping finds out which servers could take part in an election. Unlike a heartbeat, a ping is not answered while the server waits for its disk
// or installs a snapshot: it is a request of term 0, which Raft's main loop rejects without any effect. The channel receives one result for each
// server, and need not be drained.
func (f followers) ping(servers []ServerInfo) <-chan pingResult {
	results := make(chan pingResult, len(servers))
	for _, server := range servers {
		f.store.spawnLoop(func() {
			var response raft.AppendEntriesResponse
			request := &raft.AppendEntriesRequest{RPCHeader: f.header()}
			err := f.store.gate.AppendEntries(raft.ServerID(server.ID), raft.ServerAddress(server.Addr), request, &response)
			results <- pingResult{server, response.LastLog, err}
		})
	}
	return results
}

// startElection makes a voter start an election without waiting for its timeout.
func (f followers) startElection(voter ServerInfo) error {
	request := &raft.TimeoutNowRequest{RPCHeader: f.header()}
	return f.store.calls.TimeoutNow(raft.ServerID(voter.ID), raft.ServerAddress(voter.Addr), request, &raft.TimeoutNowResponse{})
}
