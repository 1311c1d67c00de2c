package vcdiff

// The format (RFC 3284 §4 and §5).
const (
	magic0, magic1, magic2 = 'V' | 0x80, 'C' | 0x80, 'D' | 0x80

	windowSource = 1 << 0

	nearSlots = 4
	sameSlots = 3
)

// cache remembers addresses of copies, so that those near or same to earlier ones take one byte (RFC 3284 §5.1).
type cache struct {
	near [nearSlots]int
	next int
	same [sameSlots * 256]int
}

func (c *cache) update(addr int) {
	c.near[c.next] = addr
	c.next = (c.next + 1) % nearSlots
	c.same[addr%len(c.same)] = addr
}

// appendInt writes a number, seven bits a byte, the highest first.
func appendInt(b []byte, n int) []byte {
	shift := 0
	for n>>shift >= 128 {
		shift += 7
	}
	for ; shift > 0; shift -= 7 {
		b = append(b, byte(n>>shift)|0x80)
	}
	return append(b, byte(n)&0x7f)
}

func intLen(n int) int {
	l := 1
	for n >= 128 {
		n >>= 7
		l++
	}
	return l
}
