package raftstore

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"innkeeper/cluster/wire"
)

// tableChange is the body of the table commands. A delete has neither value nor conditions.
type tableChange struct {
	Put
	NowMs  int64 // when the leader took it, unix ms: the clock by which rows expire
	remove bool
	was    *uint64 // of a swap: the version of the row that it is to meet, 0 for none
	as     command // cmdPlanted, or 0 for what the rest says

	uncertain bool // not encoded: an attempt ended without an answer, and may have been applied
}

const tableIfAbsent byte = 1

// tableRemove is a flag of a swap: the row goes.
const tableRemove byte = 2

func (c *tableChange) append(dst []byte) []byte {
	if c.was != nil {
		return c.appendSwap(dst)
	}
	if c.remove {
		dst = wire.AppendBytes(cmdTableDelete.head(dst), c.Table)
		dst = wire.AppendBytes(dst, c.Key)
		return binary.AppendVarint(dst, c.NowMs)
	}
	dst = wire.AppendBytes(cmp.Or(c.as, cmdTablePut).head(dst), c.Table)
	dst = wire.AppendBytes(dst, c.Key)
	dst = binary.AppendVarint(dst, c.NowMs)
	var flags byte
	if c.IfAbsent {
		flags |= tableIfAbsent
	}
	dst = append(dst, flags)
	dst = binary.AppendVarint(dst, c.ExpireMs)
	return wire.AppendBytes(dst, c.Value)
}

// A swap is the change with the version of the row that it is to meet.
func (c *tableChange) appendSwap(dst []byte) []byte {
	dst = wire.AppendBytes(cmdTableSwap.head(dst), c.Table)
	dst = wire.AppendBytes(dst, c.Key)
	dst = binary.AppendVarint(dst, c.NowMs)
	var flags byte
	if c.remove {
		flags |= tableRemove
	}
	dst = append(dst, flags)
	dst = binary.AppendUvarint(dst, *c.was)
	dst = binary.AppendVarint(dst, c.ExpireMs)
	return wire.AppendBytes(dst, c.Value)
}

// decodeTableChange reads what append wrote behind the head. The value aliases b.
func decodeTableChange(cmd command, b []byte) (*tableChange, error) {
	d := wire.Reader{Rest: b}
	c := &tableChange{remove: cmd == cmdTableDelete}
	if cmd == cmdPlanted {
		c.as = cmd
	}
	c.Table, c.Key, c.NowMs = d.String(tableNameMax), d.String(tableKeyMax), d.Varint()
	if cmd == cmdTableSwap {
		flags := d.Byte()
		if flags&^tableRemove != 0 {
			d.Fail(fmt.Errorf("unknown flags %#x", flags))
		}
		c.remove = flags&tableRemove != 0
		c.was = new(d.Uvarint())
		c.ExpireMs = d.Varint()
		c.Value = d.Bytes(tableValueMax)
	} else if !c.remove {
		flags := d.Byte()
		if flags&^tableIfAbsent != 0 {
			d.Fail(fmt.Errorf("unknown flags %#x", flags))
		}
		c.IfAbsent = flags&tableIfAbsent != 0
		c.ExpireMs = d.Varint()
		c.Value = d.Bytes(tableValueMax)
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	if c.Table == "" || c.Key == "" {
		return nil, fmt.Errorf("table %q, key %q: neither may be empty", c.Table, c.Key)
	}
	return c, nil
}

// A forwarded table command is the command as it stands in the log; the leader stamps it anew. The answer is a status
// byte, uvarint version of the table, and whether the row was there.
func appendTableVerdict(dst []byte, v tableVerdict) []byte {
	return wire.AppendBool(binary.AppendUvarint(append(dst, statusTable), v.version), v.exists)
}

// decodeTableVerdict returns the verdict, or the refusal as decodeAnswer does.
func decodeTableVerdict(b []byte) (tableVerdict, error) {
	if len(b) > 0 && b[0] == statusTable {
		d := wire.Reader{Rest: b[1:]}
		v := tableVerdict{version: d.Uvarint(), exists: d.Bool()}
		if err := d.End(); err != nil {
			return tableVerdict{}, fmt.Errorf("%w: leader's answer: %w", ErrUnknownOutcome, err)
		}
		return v, nil
	}
	_, err := decodeAnswer(b)
	if err == nil {
		err = fmt.Errorf("%w: leader's answer is to another question", ErrUnknownOutcome)
	}
	return tableVerdict{}, err
}
