package config

import (
	"fmt"
	"io"
	"os"
)

// maxFileBytes bounds a file of the configuration. Its path can name a pipe or a device, which need not end.
const maxFileBytes = 64 << 20

func readBoundedFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(text) > maxFileBytes {
		return nil, fmt.Errorf("%s has more than %d MiB; check that it is the right file", path, maxFileBytes>>20)
	}
	return text, err
}
