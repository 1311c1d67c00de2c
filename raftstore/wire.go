package raftstore

import "unsafe"

// Bounds of what is decoded. They are far above what is ever written, and low enough that damaged input cannot make a
// decoder allocate much.
const (
	appBytesMax    = 256
	nameBytesMax   = 8 << 10
	stringBytesMax = 4 << 10 // ids and addresses
	membersMax     = 4096
	partitionsMax  = 1 << 16
	recordBytesMax = 8 << 20 // one forwarded batch
)

// text lends b as a string, without a copy, to a callee that neither keeps nor changes it.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
