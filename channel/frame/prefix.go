package frame

import "slices"

// decodePrefixed reads a prefix that adds parts to some registrations, and the Register or Snapshot that follows. Each part takes at least
// size bytes after the index of its registration. inner lists the other prefixes that may come in between.
func decodePrefixed[T any](frame []byte, name string, size int, read func(*reader) T, set func(*Register, T), inner ...byte) (ToOwner, error) {
	r := newReader(frame)
	byIndex := map[uint64]T{}
	for range r.many(1 + size) {
		index := r.uint()
		byIndex[index] = read(&r)
	}
	rest := frame[r.at:]
	switch kind := r.byte(); kind {
	case frameRegister, frameRegisterPassive, frameSnapshot, frameSnapshotPassive:
	default:
		if !slices.Contains(inner, kind) {
			r.fail(name + " without a registration")
		}
	}
	if r.err != nil {
		return nil, r.err
	}
	m, err := DecodeToOwner(rest)
	if err != nil {
		return nil, err
	}
	n, at := registersOf(m)
	for index, part := range byIndex {
		if index >= uint64(n) {
			r.fail(name + " of an unknown registration")
			return nil, r.err
		}
		set(at(int(index)), part)
	}
	return m, nil
}
