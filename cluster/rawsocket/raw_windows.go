package rawsocket

import "errors"

// Read always fails; see [Supported].
func Read(int, []byte) (int, error) { return 0, errors.ErrUnsupported }

// Write always fails; see [Supported].
func Write(int, []byte) (int, error) { return 0, errors.ErrUnsupported }
