package fsm

import (
	"encoding/binary"

	"innkeeper/raftstore/workers"
)

// This file encodes the commands that only earlier releases wrote.

// appendTrim encodes the command that removes the events up to seq that no cursor needs.
func appendTrim(dst []byte, seq uint64) []byte {
	return binary.AppendUvarint(cmdTrim.head(dst), seq)
}

// appendFold encodes the command that removes the events up to seq, and folds them for the cursors that need them.
func appendFold(dst []byte, seq uint64) []byte {
	return binary.AppendUvarint(cmdFold.head(dst), seq)
}

// appendWorkers encodes a command for a worker group under one of its numbers.
func appendWorkers(cmd command, c workers.Command) []byte { return c.Append(cmd.head(nil)) }
