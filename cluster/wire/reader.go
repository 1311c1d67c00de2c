// Package wire holds the primitives of the binary formats that nodes exchange and store: varints and length-prefixed strings.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrShort means that the input ended within a value, or that a varint overflows.
var ErrShort = errors.New("ends too early")

// Reader consumes Rest. After the first failure, Rest is empty and all reads return zero values, so a decoder needs to check Err only at
// its end and in loops whose length comes from the input.
type Reader struct {
	Rest []byte
	Err  error
}

// Fail records err, unless there was an earlier failure.
func (r *Reader) Fail(err error) {
	if r.Err == nil {
		r.Err = err
	}
	r.Rest = nil
}

// Take reads n bytes. The result refers to the input.
func (r *Reader) Take(n int) (b []byte) {
	if n > len(r.Rest) {
		r.Fail(ErrShort)
		return nil
	}
	b, r.Rest = r.Rest[:n], r.Rest[n:]
	return b
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if b := r.Take(1); b != nil {
		return b[0]
	}
	return 0
}

// Bool reads a byte that must be 0 or 1.
func (r *Reader) Bool() bool {
	b := r.Byte()
	if b > 1 {
		r.Fail(fmt.Errorf("%d is not a boolean", b))
	}
	return b == 1
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.Rest)
	if n <= 0 {
		r.Fail(ErrShort)
		return 0
	}
	r.Rest = r.Rest[n:]
	return v
}

// Varint reads a zigzag-encoded varint.
func (r *Reader) Varint() int64 {
	v := r.Uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// UpTo reads a number that must not exceed limit.
func (r *Reader) UpTo(limit int) int {
	v := r.Uvarint()
	if v > uint64(limit) {
		r.Fail(fmt.Errorf("count %d is out of bounds", v))
		return 0
	}
	return int(v)
}

// Count reads the number of the elements that follow. Each takes at least one byte, so the result is safe to allocate for.
func (r *Reader) Count(limit int) int {
	n := r.UpTo(limit)
	if n > len(r.Rest) {
		r.Fail(fmt.Errorf("count %d is out of bounds", n))
		return 0
	}
	return n
}

// Bytes reads what AppendBytes wrote, if it has at most limit bytes. The result refers to the input.
func (r *Reader) Bytes(limit int) []byte { return r.Take(r.Count(limit)) }

// String is Bytes with a copy.
func (r *Reader) String(limit int) string { return string(r.Bytes(limit)) }

// Text is String limited only by the input.
func (r *Reader) Text() string { return r.String(len(r.Rest)) }

// End returns Err, or an error if input is left.
func (r *Reader) End() error {
	if r.Err == nil && len(r.Rest) > 0 {
		return fmt.Errorf("%d bytes too many", len(r.Rest))
	}
	return r.Err
}

// AppendBytes appends the length of s as an unsigned varint, and then s.
func AppendBytes[T string | []byte](dst []byte, s T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// AppendBool appends 0 or 1.
func AppendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}
