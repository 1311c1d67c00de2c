package fsm

import "unsafe"

// Decoders enforce these bounds. They are far above any valid value, and low enough that damaged input cannot cause a large allocation.
const (
	maxAppBytes    = 256
	maxNameBytes   = 8 << 10
	MaxStringBytes = 4 << 10 // ids and addresses
	MaxMembers     = 4096
	maxPartitions  = 1 << 16
	MaxRecordBytes = 8 << 20 // one forwarded batch
)

// text returns b as a string without copying it. The string must not be kept.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
