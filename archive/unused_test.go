package archive

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAnArchiveWithoutMessagesIsRemoved(t *testing.T) {
	for _, used := range []bool{false, true} {
		dir := filepath.Join(t.TempDir(), "messages")
		s, err := Open(Options{Dir: dir})
		if err == nil {
			err = s.SetMark("partition", []byte("0"), nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		if used {
			write(t, s, Channel{App: "app", Name: "a"}, Keep{}, Entry{At: Serial{Ms: 1}, Data: []byte("x")})
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			removed, err := RemoveUnused(dir)
			if left, _ := os.ReadDir(filepath.Dir(dir)); err != nil || removed == used || (len(left) > 0) != used {
				t.Errorf("used is %t: removed is %t with the error %v, and %v is left", used, removed, err, left)
			}
		}
	}
}
