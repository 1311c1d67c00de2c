package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"innkeeper/cluster/wire"
)

// A set is sorted by hash, app and name, which is also the order of listings. Each partition is a list of blocks of a few kilobytes, and
// each block is a byte string of entries. Ten million channels are therefore about 200,000 pointers for the garbage collector. An entry is
//
//	length of the entry (2 bytes, little endian), hash (8 bytes, little endian), uvarint length, app, uvarint length,
//	name, uvarint seq, varint since (unix ms)
//
// Blocks are copied on write: freeze returns a view in O(1), and the first write afterwards copies the block and the list.

const (
	blockBytes     = 4 << 10 // a block beyond this is split
	entryHeadBytes = 2 + 8
	blockHeadBytes = 32
)

// key orders the entries of a set.
type key struct {
	hash      uint64
	app, name []byte
}

func (k key) compare(o key) int {
	if c := cmp.Compare(k.hash, o.hash); c != 0 {
		return c
	}
	if c := bytes.Compare(k.app, o.app); c != 0 {
		return c
	}
	return bytes.Compare(k.name, o.name)
}

// entry is an element of a set, with the seq and time of the event that added it. app and name alias the block.
type entry struct {
	key
	seq     uint64
	sinceMs int64
}

func (e *entry) size() int {
	var b [binary.MaxVarintLen64]byte
	return entryHeadBytes +
		binary.PutUvarint(b[:], uint64(len(e.app))) + len(e.app) +
		binary.PutUvarint(b[:], uint64(len(e.name))) + len(e.name) +
		binary.PutUvarint(b[:], e.seq) + binary.PutVarint(b[:], e.sinceMs)
}

// append encodes the entry. size must be e.size().
func (e *entry) append(dst []byte, size int) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, uint16(size))
	dst = binary.LittleEndian.AppendUint64(dst, e.hash)
	dst = wire.AppendBytes(dst, e.app)
	dst = wire.AppendBytes(dst, e.name)
	dst = binary.AppendUvarint(dst, e.seq)
	return binary.AppendVarint(dst, e.sinceMs)
}

func entrySize(b []byte) int { return int(binary.LittleEndian.Uint16(b)) }

func entryHash(b []byte) uint64 { return binary.LittleEndian.Uint64(b[2:]) }

// readEntry reads the entry at the start of b, which was written by append.
func readEntry(b []byte) (entry, error) {
	if len(b) < entryHeadBytes || entrySize(b) > len(b) || entrySize(b) < entryHeadBytes {
		return entry{}, wire.ErrShort
	}
	d := wire.Reader{Rest: b[entryHeadBytes:entrySize(b)]}
	e := entry{key: key{hash: entryHash(b), app: d.Bytes(maxAppBytes), name: d.Bytes(maxNameBytes)}}
	e.seq = d.Uvarint()
	e.sinceMs = d.Varint()
	return e, d.End()
}

// mustRead is readEntry for bytes that this package has written or validated.
func mustRead(b []byte) entry {
	e, err := readEntry(b)
	if err != nil {
		panic(fmt.Sprintf("fsm: invalid set entry: %v", err))
	}
	return e
}

// block is a run of entries. It may be written while its generation is the partition's.
type block struct {
	gen  uint64
	data []byte
}

// blockRef is a block with the hash of its first entry, so that finding a block stays within one array.
type blockRef struct {
	first uint64
	*block
}

// compareFirst compares the block's first entry with k.
func (r blockRef) compareFirst(k key) int {
	if r.first != k.hash {
		return cmp.Compare(r.first, k.hash)
	}
	return mustRead(r.data).compare(k)
}

// find returns the offset of k, or the offset at which it would be inserted.
func (b *block) find(k key) (off int, found bool) {
	for off < len(b.data) {
		rest := b.data[off:]
		if h := entryHash(rest); h > k.hash {
			return off, false
		} else if h == k.hash {
			if c := mustRead(rest).compare(k); c >= 0 {
				return off, c == 0
			}
		}
		off += entrySize(rest)
	}
	return off, false
}

// partition is one partition of a set.
type partition struct {
	gen      uint64 // blocks and list of an older generation are shared with a frozen view
	listGen  uint64
	list     []blockRef
	count    int // entries
	capacity int // bytes allocated to the blocks in list
}

// PartitionView is an immutable view of one partition of a set.
type PartitionView struct {
	list  []blockRef
	count int
}

func (p *partition) freeze() PartitionView {
	p.gen++
	return PartitionView{list: p.list, count: p.count}
}

// locate returns the index of the block that k belongs to: the last one that starts at or before k.
func locate(list []blockRef, k key) int {
	i, found := slices.BinarySearchFunc(list, k, blockRef.compareFirst)
	if !found && i > 0 {
		i--
	}
	return i
}

func (p *partition) get(k key) (entry, bool) {
	if len(p.list) == 0 {
		return entry{}, false
	}
	b := p.list[locate(p.list, k)].block
	off, found := b.find(k)
	if !found {
		return entry{}, false
	}
	return mustRead(b.data[off:]), true
}

// copyList copies the list of blocks if a view shares it.
func (p *partition) copyList() {
	if p.listGen != p.gen {
		p.list = slices.Clone(p.list)
		p.listGen = p.gen
	}
}

// resize makes block i writable, and replaces its cut bytes at off with room bytes, which the caller fills.
func (p *partition) resize(i, off, cut, room int) *block {
	p.copyList()
	old := p.list[i].block
	n := len(old.data) - cut + room
	if old.gen == p.gen && n <= cap(old.data) && n >= cap(old.data)/2 {
		data := old.data[:max(n, len(old.data))]
		copy(data[off+room:], old.data[off+cut:])
		old.data = data[:n]
		return old
	}
	b := &block{gen: p.gen, data: make([]byte, n, n+n/8)}
	copy(b.data, old.data[:off])
	copy(b.data[off+room:], old.data[off+cut:])
	p.capacity += cap(b.data) - cap(old.data)
	p.list[i].block = b
	return b
}

// insert adds e, and returns false if its key already exists.
func (p *partition) insert(e *entry) bool {
	size := e.size()
	if len(p.list) == 0 {
		p.count++
		p.copyList()
		b := &block{gen: p.gen, data: e.append(make([]byte, 0, size), size)}
		p.capacity += cap(b.data)
		p.list = append(p.list, blockRef{first: e.hash, block: b})
		return true
	}
	i := locate(p.list, e.key)
	off, found := p.list[i].find(e.key)
	if found {
		return false
	}
	p.count++
	b := p.resize(i, off, 0, size)
	e.append(b.data[off:off:off+size], size)
	if off == 0 {
		p.list[i].first = e.hash
	}
	if len(b.data) > blockBytes {
		p.split(i)
	}
	return true
}

// split divides block i near its middle, unless it has only one entry.
func (p *partition) split(i int) {
	b := p.list[i].block
	cut := 0
	for cut < len(b.data)/2 {
		cut += entrySize(b.data[cut:])
	}
	if cut == len(b.data) {
		cut = 0 // the last entry reaches over the middle: cut before it
		for next := entrySize(b.data); next < len(b.data); next = cut + entrySize(b.data[cut:]) {
			cut = next
		}
		if cut == 0 {
			return
		}
	}
	left := &block{gen: p.gen, data: slices.Clone(b.data[:cut])}
	right := &block{gen: p.gen, data: slices.Clone(b.data[cut:])}
	p.capacity += cap(left.data) + cap(right.data) - cap(b.data)
	p.list[i].block = left
	p.list = slices.Insert(p.list, i+1, blockRef{first: entryHash(right.data), block: right})
}

// remove deletes k, and returns the seq and time of its entry.
func (p *partition) remove(k key) (seq uint64, sinceMs int64, found bool) {
	if len(p.list) == 0 {
		return 0, 0, false
	}
	i := locate(p.list, k)
	off, found := p.list[i].find(k)
	if !found {
		return 0, 0, false
	}
	e := mustRead(p.list[i].data[off:])
	p.count--
	b := p.resize(i, off, entrySize(p.list[i].data[off:]), 0)
	switch {
	case len(b.data) == 0:
		p.capacity -= cap(b.data)
		p.list = slices.Delete(p.list, i, i+1)
	case off == 0:
		p.list[i].first = entryHash(b.data)
		fallthrough
	default:
		p.merge(i)
	}
	return e.seq, e.sinceMs, true
}

// merge joins a block that has become small with the next one, when both fit in one with room to grow.
func (p *partition) merge(i int) {
	if len(p.list[i].data) > blockBytes/4 || i+1 == len(p.list) ||
		len(p.list[i].data)+len(p.list[i+1].data) > blockBytes*3/4 {
		return
	}
	next := p.list[i+1].block
	b := p.resize(i, len(p.list[i].data), 0, len(next.data))
	copy(b.data[len(b.data)-len(next.data):], next.data)
	p.capacity -= cap(next.data)
	p.list = slices.Delete(p.list, i+1, i+2)
}

// load appends an encoded entry from a snapshot. prev is the partition's previous entry, or nil.
func (p *partition) load(b, prev []byte) error {
	e, err := readEntry(b)
	if err != nil {
		return err
	}
	if prev != nil && mustRead(prev).compare(e.key) >= 0 {
		return fmt.Errorf("occupied channels are out of order")
	}
	p.copyList()
	p.count++
	last := len(p.list) - 1
	if last < 0 || len(p.list[last].data)+len(b) > blockBytes*7/8 {
		p.list = append(p.list, blockRef{first: e.hash, block: &block{gen: p.gen}})
		last++
	}
	old := cap(p.list[last].data)
	p.list[last].data = append(p.list[last].data, b...)
	p.capacity += cap(p.list[last].data) - old
	return nil
}

// after yields the entries after k in order, until yield returns false. It reports whether it reached the end.
func (f PartitionView) after(k key, yield func(entry) bool) bool {
	if len(f.list) == 0 {
		return true
	}
	i := locate(f.list, k)
	off, found := f.list[i].find(k)
	if found {
		off += entrySize(f.list[i].data[off:])
	}
	for ; i < len(f.list); i++ {
		for data := f.list[i].data[off:]; len(data) > 0; data = data[entrySize(data):] {
			if !yield(mustRead(data)) {
				return false
			}
		}
		off = 0
	}
	return true
}

// bytes returns the memory of the blocks, their headers and the list.
func (p *partition) bytes() int { return p.capacity + len(p.list)*blockHeadBytes + cap(p.list)*16 }
