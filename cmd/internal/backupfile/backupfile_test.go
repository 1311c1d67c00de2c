package backupfile

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func pack(state, messages string) []byte {
	var b bytes.Buffer
	w := NewWriter(&b)
	io.WriteString(w.Section(State), state)
	io.WriteString(w.Section(Messages), messages)
	w.Close()
	return b.Bytes()
}

func unpack(archive []byte) (sections [2]string, _ error) {
	r := NewReader(bufio.NewReader(iotest.HalfReader(bytes.NewReader(archive))))
	if r == nil {
		return sections, errors.New("not an archive")
	}
	for i, kind := range []Section{State, Messages} {
		if from := r.Section(kind); from != nil {
			content, _ := io.ReadAll(from) // Finish repeats the error
			sections[i] = string(content)
		}
	}
	return sections, r.Finish()
}

func TestRoundTrip(t *testing.T) {
	sizes := []int{0, 1, maxPayload, 2*maxPayload + 1}
	for _, state := range sizes {
		for _, messages := range sizes {
			want := [2]string{strings.Repeat("s", state), strings.Repeat("m", messages)}
			if got, err := unpack(pack(want[0], want[1])); err != nil || got != want {
				t.Errorf("sections of %d and %d bytes became %d and %d: %v", state, messages, len(got[0]), len(got[1]), err)
			}
		}
	}
}

func TestFormatIsStable(t *testing.T) {
	const want = "696e6e6b6565706572206172636869766520310a010000000173c970281d02000000016d265ff076" +
		"03000000397b22736861323536223a2257764d497673457976556d5759466c4b62424a38562f6b516f6c77596c6f36302b626c323949333479306b3d227d0fedc18f"
	if got := hex.EncodeToString(pack("s", "m")); got != want {
		t.Errorf("got %s", got)
	}
}

func TestEveryChangeIsRefused(t *testing.T) {
	whole := pack("state", "messages")
	refuse := func(what string, at int, archive []byte) {
		if _, err := unpack(archive); err == nil {
			t.Fatalf("%s at byte %d was not noticed", what, at)
		}
	}
	for i := range whole {
		for bit := range 8 {
			flipped := slices.Clone(whole)
			flipped[i] ^= 1 << bit
			refuse("a flipped bit", i, flipped)
		}
		for j := i + 1; j <= len(whole); j++ { // this includes whole chunks, and the end
			refuse("a missing range", i, slices.Concat(whole[:i], whole[j:]))
			refuse("a repeated range", i, slices.Concat(whole[:j], whole[i:]))
		}
	}
}

func FuzzArchive(f *testing.F) {
	f.Add(pack("state", "messages"))
	f.Fuzz(func(t *testing.T, archive []byte) {
		if _, err := unpack(archive); err != nil {
			return
		}
		if _, err := unpack(archive[:len(archive)-1]); err == nil {
			t.Fatal("a part of an archive was accepted")
		}
	})
}
