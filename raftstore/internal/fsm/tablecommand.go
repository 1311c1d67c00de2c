package fsm

import (
	"encoding/binary"
	"fmt"

	"innkeeper/cluster/wire"
)

// TableChange is the body of the table commands: put, delete and swap.
type TableChange struct {
	Put
	NowMs   int64   // the leader's Unix time, which advances the clock by which rows expire
	Remove  bool    // delete the row
	Was     *uint64 // makes the change a swap: the version that the row must have, or 0 if it must not exist
	Planted bool    // use cmdPlanted instead of cmdTablePut
}

const tableIfAbsent byte = 1

// tableRemove is the flag of a swap that deletes the row.
const tableRemove byte = 2

func (c *TableChange) append(dst []byte) []byte {
	if c.Was != nil {
		return c.appendSwap(dst)
	}
	if c.Remove {
		dst = wire.AppendBytes(cmdTableDelete.head(dst), c.Table)
		dst = wire.AppendBytes(dst, c.Key)
		return binary.AppendVarint(dst, c.NowMs)
	}
	cmd := cmdTablePut
	if c.Planted {
		cmd = cmdPlanted
	}
	dst = wire.AppendBytes(cmd.head(dst), c.Table)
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

// appendSwap encodes a change with the version that it expects.
func (c *TableChange) appendSwap(dst []byte) []byte {
	dst = wire.AppendBytes(cmdTableSwap.head(dst), c.Table)
	dst = wire.AppendBytes(dst, c.Key)
	dst = binary.AppendVarint(dst, c.NowMs)
	var flags byte
	if c.Remove {
		flags |= tableRemove
	}
	dst = append(dst, flags)
	dst = binary.AppendUvarint(dst, *c.Was)
	dst = binary.AppendVarint(dst, c.ExpireMs)
	return wire.AppendBytes(dst, c.Value)
}

// decodeTableChange decodes the body of a table command. The value aliases b.
func decodeTableChange(cmd command, b []byte) (*TableChange, error) {
	d := wire.Reader{Rest: b}
	c := &TableChange{Remove: cmd == cmdTableDelete, Planted: cmd == cmdPlanted}
	c.Table, c.Key, c.NowMs = d.String(maxTableName), d.String(maxTableKey), d.Varint()
	if cmd == cmdTableSwap {
		flags := d.Byte()
		if flags&^tableRemove != 0 {
			d.Fail(fmt.Errorf("unknown flags %#x", flags))
		}
		c.Remove = flags&tableRemove != 0
		c.Was = new(d.Uvarint())
		c.ExpireMs = d.Varint()
		c.Value = d.Bytes(maxTableValue)
	} else if !c.Remove {
		flags := d.Byte()
		if flags&^tableIfAbsent != 0 {
			d.Fail(fmt.Errorf("unknown flags %#x", flags))
		}
		c.IfAbsent = flags&tableIfAbsent != 0
		c.ExpireMs = d.Varint()
		c.Value = d.Bytes(maxTableValue)
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	if c.Table == "" || c.Key == "" {
		return nil, fmt.Errorf("table %q, key %q: neither may be empty", c.Table, c.Key)
	}
	return c, nil
}

// DecodeTableChange reverses EncodeTableChange. The value aliases cmd.
func DecodeTableChange(cmd []byte) (*TableChange, error) {
	c, body, err := splitCommand(cmd)
	if err != nil {
		return nil, err
	}
	if c != cmdTablePut && c != cmdTableDelete && c != cmdTableSwap && c != cmdPlanted {
		return nil, fmt.Errorf("%v is not a table command", c)
	}
	return decodeTableChange(c, body)
}
