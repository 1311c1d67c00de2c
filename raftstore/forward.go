package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/fsm"
)

// What Forwarder carries. A request is a byte that says what it asks, a version, and
//
//	records   records one after the other
//	init      the init command of a bootstrapped cluster, as it will stand in the log
//	index     nothing more. The answer has the status newest
//	table     a table command, as it stands in the log but for the time
//	report    the id of the node that asks. Any server answers it, not only the leader
//	wake      a workers.Command with OpWake. It is answered like index
//	waiting   the id of a follower on which readers wait for events (protocol.WaitingReaders). The answer has count 0
//
// An answer is a status byte and
//
//	answered    uvarint count, then outcome and uvarint n per record (count 0 for init)
//	not leader  the leader's node id, "" when unknown
//	unknown     a text: what was asked may or may not take place
//	newest      uvarint Raft index that covers everything committed before the question
//	table       uvarint version of the table, whether the row was there and is another
//	older       a text: some node would not understand what was asked, which was not done
//	report      see votes.Report.Append
const (
	forwardRecords byte = 1
	forwardInit    byte = 2
	forwardTable   byte = 4 // 3 is no longer used
	forwardReport  byte = 5
	forwardIndex   byte = 6
	forwardWake    byte = 7
	forwardWaiting byte = 8
	forwardVersion      = 1

	statusAnswered  byte = 1
	statusNotLeader byte = 2
	statusUnknown   byte = 3
	statusNewest    byte = 4
	statusTable     byte = 5
	statusOlder     byte = 6
	statusReport    byte = 7
)

func splitForward(b []byte) (kind byte, body []byte, err error) {
	if len(b) < 2 {
		return 0, nil, wire.ErrShort
	}
	known := b[0] == forwardRecords || b[0] == forwardInit || b[0] >= forwardTable && b[0] <= forwardWaiting
	if b[1] != forwardVersion || !known {
		return 0, nil, fmt.Errorf("unknown kind %d version %d", b[0], b[1])
	}
	return b[0], b[2:], nil
}

func appendVerdicts(dst []byte, verdicts []fsm.RecordResult) []byte {
	dst = binary.AppendUvarint(append(dst, statusAnswered), uint64(len(verdicts)))
	for _, v := range verdicts {
		dst = binary.AppendUvarint(append(dst, byte(v.Outcome)), v.Last)
	}
	return dst
}

// appendRefusal lays out why there is no answer.
func appendRefusal(dst []byte, err error) []byte {
	var notLeader *NotLeaderError
	if errors.As(err, &notLeader) {
		return append(append(dst, statusNotLeader), notLeader.Leader...)
	}
	if unsupported, ok := errors.AsType[*protocol.UnsupportedError](err); ok {
		return append(append(dst, statusOlder), unsupported.Error()...)
	}
	text := err.Error()
	return append(append(dst, statusUnknown), text[:min(len(text), fsm.MaxStringBytes)]...)
}

// decodeAnswer returns the verdicts, or the refusal as an error: NotLeaderError or ErrUnknownOutcome.
func decodeAnswer(b []byte) ([]fsm.RecordResult, error) {
	d := wire.Reader{Rest: b}
	switch status := d.Byte(); status {
	case statusAnswered:
		var verdicts []fsm.RecordResult
		for range d.Count(fsm.MaxRecordBytes) {
			v := fsm.RecordResult{Outcome: fsm.Outcome(d.Byte()), Last: d.Uvarint()}
			if d.Err == nil && (v.Outcome < fsm.OutcomeDone || v.Outcome > fsm.OutcomeGap) {
				d.Fail(fmt.Errorf("unknown outcome %d", v.Outcome))
			}
			if d.Err != nil {
				break
			}
			verdicts = append(verdicts, v)
		}
		if err := d.End(); err != nil {
			return nil, fmt.Errorf("%w: leader's answer: %w", ErrUnknownOutcome, err)
		}
		return verdicts, nil
	case statusNotLeader:
		return nil, &NotLeaderError{Leader: string(d.Rest)}
	case statusUnknown:
		return nil, fmt.Errorf("%w: the leader reported: %s", ErrUnknownOutcome, d.Rest)
	case statusOlder:
		return nil, &protocol.UnsupportedError{Reason: string(d.Rest)}
	default:
		return nil, fmt.Errorf("%w: leader's answer has status %d", ErrUnknownOutcome, status)
	}
}

func appendNewest(dst []byte, seq uint64) []byte {
	return binary.AppendUvarint(append(dst, statusNewest), seq)
}

// decodeNewest returns the seq, or the refusal as decodeAnswer does.
func decodeNewest(b []byte) (uint64, error) {
	if len(b) > 0 && b[0] == statusNewest {
		d := wire.Reader{Rest: b[1:]}
		seq := d.Uvarint()
		if err := d.End(); err != nil {
			return 0, fmt.Errorf("%w: leader's answer: %w", ErrUnknownOutcome, err)
		}
		return seq, nil
	}
	_, err := decodeAnswer(b)
	if err == nil {
		err = fmt.Errorf("%w: leader's answer is to another question", ErrUnknownOutcome)
	}
	return 0, err
}

// A forwarded table command is the command as it stands in the log; the leader stamps it anew. The answer is a status
// byte, uvarint version of the table, and whether the row was there.
func appendTableVerdict(dst []byte, v fsm.TableResult) []byte {
	return wire.AppendBool(binary.AppendUvarint(append(dst, statusTable), v.Version), v.Exists)
}

// decodeTableVerdict returns the verdict, or the refusal as decodeAnswer does.
func decodeTableVerdict(b []byte) (fsm.TableResult, error) {
	if len(b) > 0 && b[0] == statusTable {
		d := wire.Reader{Rest: b[1:]}
		v := fsm.TableResult{Version: d.Uvarint(), Exists: d.Bool()}
		if err := d.End(); err != nil {
			return fsm.TableResult{}, fmt.Errorf("%w: leader's answer: %w", ErrUnknownOutcome, err)
		}
		return v, nil
	}
	_, err := decodeAnswer(b)
	if err == nil {
		err = fmt.Errorf("%w: leader's answer is to another question", ErrUnknownOutcome)
	}
	return fsm.TableResult{}, err
}
