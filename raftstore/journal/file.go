package journal

import "os"

// osFile skips the metadata in Sync where the system allows that.
type osFile struct{ *os.File }

// Open creates or empties the file at path, for Create.
func Open(path string) (File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}
