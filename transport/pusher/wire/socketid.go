package wire

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// A socket ID is the connection ID written as two decimal numbers, because server libraries accept nothing else. The nine random
// bytes of a connection ID make it unique across nodes and restarts, and any node can convert it back without a lookup.
const (
	connectionIDBytes = 9
	highBytes         = 4
	lowBits           = 8 * (connectionIDBytes - highBytes)
)

// SocketID returns the socket ID of a connection, or "0.0" if the argument is not a connection ID.
func SocketID(connectionID string) string {
	b, err := base64.RawURLEncoding.DecodeString(connectionID)
	if err != nil || len(b) != connectionIDBytes {
		return "0.0"
	}
	high, low := binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[1:])&(1<<lowBits-1)
	return strconv.FormatUint(uint64(high), 10) + "." + strconv.FormatUint(low, 10)
}

// ConnectionID is the inverse of SocketID. It returns "" for a well-formed socket ID that no connection can have, such as one that
// another server issued.
func ConnectionID(socketID string) (string, error) {
	first, second, _ := strings.Cut(socketID, ".")
	if !isDigits(first) || !isDigits(second) {
		return "", fmt.Errorf("invalid socket_id %.60q: it must be two numbers separated by a dot", socketID)
	}
	high, errHigh := strconv.ParseUint(first, 10, 8*highBytes)
	low, errLow := strconv.ParseUint(second, 10, lowBits)
	if errHigh != nil || errLow != nil {
		return "", nil
	}
	var b [connectionIDBytes]byte
	binary.BigEndian.PutUint64(b[1:], low)
	binary.BigEndian.PutUint32(b[:], uint32(high))
	return base64.RawURLEncoding.EncodeToString(b[:]), nil
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }
