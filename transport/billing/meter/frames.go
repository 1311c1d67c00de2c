package meter

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// A query for a series that is rarely active needs many blocks, and little of each. A large block is therefore a sequence of zstd frames:
//
//  1. The directory is a skippable frame. It has the hashes of the dense series, and the first series and the length of each small frame.
//  2. The small frames have the other series, in order.
//  3. The last frame has all dense series, because small frames take about 40% more space.
//
// Releases up to 0.6 read such a block like any other.
const (
	// denseRecords is the number of records from which a series is dense.
	denseRecords = 4
	// frameBytes is the uncompressed size after which the next series begins a new frame.
	frameBytes = 8 << 10
	// directoryMagic is the magic number of a skippable frame. The length of its content follows it.
	directoryMagic  = 0x184D2A50
	directoryOffset = 1 + 4 + 4
	checksumBytes   = 8
	// headBytes is enough for the directory of a full block with long names.
	headBytes = 8 << 10
)

// OpenedFile is the file of a block, whose content has not been verified.
type OpenedFile interface {
	io.ReaderAt
	io.Closer
}

// CompressBlock returns the value of a block, given its encoded records in the order of their series.
func CompressBlock(records []byte) []byte {
	if len(records) > frameBytes {
		if value := compressFrames(records); len(value) <= rowMax {
			return value
		}
	}
	return compressor.EncodeAll(records, []byte{inlineBlock})
}

func compressFrames(records []byte) []byte {
	var hashes, entries, frames, sparse, dense []byte
	for len(records) > 0 {
		name, length, count := firstSeries(records)
		if count >= denseRecords {
			hashes, dense = appendHash(hashes, name), append(dense, records[:length]...)
		} else {
			sparse = append(sparse, records[:length]...)
		}
		records = records[length:]
		if len(sparse) >= frameBytes || len(records) == 0 && len(sparse) > 0 {
			first, _, _ := firstSeries(sparse)
			frame := compressor.EncodeAll(sparse, nil)
			entries = binary.AppendUvarint(appendString(entries, first), uint64(len(frame)))
			frames, sparse = append(frames, frame...), sparse[:0]
		}
	}
	directory := append(appendString(nil, string(hashes)), entries...)
	directory = binary.LittleEndian.AppendUint64(directory, xxhash.Sum64(directory))
	header := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32([]byte{inlineBlock}, directoryMagic), uint32(len(directory)))
	return slices.Concat(header, directory, compressor.EncodeAll(dense, frames))
}

func appendHash(dst []byte, series string) []byte {
	return binary.LittleEndian.AppendUint32(dst, uint32(xxhash.Sum64String(series)))
}

// firstSeries returns the series with which some records begin, and the bytes and the number of its records.
func firstSeries(records []byte) (name string, length, count int) {
	for r := newReader(records); len(r.Rest) > 0 && r.err() == nil; count++ {
		offset := len(records) - len(r.Rest)
		if next := r.bytes(); count == 0 {
			name = string(next)
		} else if len(next) > 0 {
			return name, offset, count
		}
		r.skipNumbers(2)
		r.bytes()
	}
	return name, len(records), count
}

// locateFrame returns the position in a block's value of the only frame that can have a series. head is the beginning of that value. ok is
// false if the series may be dense, or if head has no intact directory.
func locateFrame(head []byte, series string) (offset, length int, ok bool) {
	if len(head) < directoryOffset || head[0] != inlineBlock || binary.LittleEndian.Uint32(head[1:]) != directoryMagic {
		return 0, 0, false
	}
	size, content := uint64(binary.LittleEndian.Uint32(head[5:])), head[directoryOffset:]
	if size < checksumBytes || size > uint64(len(content)) {
		return 0, 0, false
	}
	directory := newReader(content[:size-checksumBytes])
	if xxhash.Sum64(directory.Rest) != binary.LittleEndian.Uint64(content[size-checksumBytes:]) {
		return 0, 0, false
	}
	if bytes.Contains(directory.bytes(), appendHash(nil, series)) {
		return 0, 0, false
	}
	offset = directoryOffset + int(size)
	for len(directory.Rest) > 0 && string(directory.bytes()) <= series && directory.err() == nil {
		offset, length = offset+length, int(min(directory.Uvarint(), rowMax))
	}
	return offset, length, directory.err() == nil
}

// walkSeries is walkBlock, but may omit the records of other series. The directory and each frame have checksums. If anything is wrong with
// them, it reads the whole block, which also finds and replaces a damaged file.
func (a *Archive) walkSeries(b block, series string, yield func(record)) error {
	buffer := blockBuffers.Get().(*[]byte)
	defer blockBuffers.Put(buffer)
	if !a.readFrame(b, series, buffer) {
		return a.walkBlock(b, yield)
	}
	return eachRecord(*buffer, b.window, yield)
}

// readFrame decompresses the frame of a series from this node's file, and reports whether it could.
func (a *Archive) readFrame(b block, series string, records *[]byte) bool {
	if a.OpenFile == nil || bytes.HasPrefix(b.row.Value, []byte{inlineBlock}) {
		return false
	}
	name, _, err := FileOf(b.row)
	if err != nil {
		return false
	}
	file, err := a.OpenFile(name)
	if err != nil {
		return false
	}
	defer file.Close()
	buffer := blockBuffers.Get().(*[]byte)
	defer blockBuffers.Put(buffer)
	read := func(offset, length int) []byte {
		*buffer = slices.Grow((*buffer)[:0], length)
		n, _ := file.ReadAt((*buffer)[:length], int64(offset)) // an error shortens the result
		return (*buffer)[:n]
	}
	offset, length, ok := locateFrame(read(0, headBytes), series)
	if !ok {
		return false
	}
	frame := read(offset, length)
	*records, err = decompressor.DecodeAll(frame, (*records)[:0])
	return err == nil && len(frame) == length
}
