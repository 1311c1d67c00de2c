package wire

// plainWords returns the length of a prefix of s that a JSON string holds unchanged: ASCII without control characters, quotes and
// backslashes. It examines eight bytes at a time, so the result is a multiple of eight and the caller continues byte by byte.
func plainWords[S string | []byte](s S) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; len(s) >= 8; s, n = s[8:], n+8 {
		w := uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24 |
			uint64(s[4])<<32 | uint64(s[5])<<40 | uint64(s[6])<<48 | uint64(s[7])<<56
		// A byte's high bit is set if it is not ASCII, or if a subtraction wraps because it is below 0x20 or equal to a delimiter.
		if (w|(w-0x20*ones)|((w^'"'*ones)-ones)|((w^'\\'*ones)-ones))&highBits != 0 {
			break
		}
	}
	return n
}
