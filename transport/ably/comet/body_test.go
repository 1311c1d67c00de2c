package comet

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"innkeeper/transport/errcode"
)

func TestReadMessages(t *testing.T) {
	for name, tc := range map[string]struct {
		body           io.Reader
		messages, code int
	}{
		"empty array":       {strings.NewReader(" [ ]\r\n"), 0, 0},
		"two messages":      {strings.NewReader(`[{"action":0}, {"action":1}]`), 2, 0},
		"no body":           {strings.NewReader(""), 0, errcode.BadRequest},
		"an object":         {strings.NewReader(`{"action":0}`), 0, errcode.BadRequest},
		"truncated":         {strings.NewReader(`[{"action":0},{"act`), 1, errcode.BadRequest},
		"trailing text":     {strings.NewReader(`[{}] x`), 1, errcode.BadRequest},
		"message too large": {strings.NewReader(`["` + strings.Repeat("x", 100) + `"]`), 0, errcode.TooLarge},
		"body too large":    {http.MaxBytesReader(nil, io.NopCloser(strings.NewReader(`[{},{},{}]`)), 5), 1, errcode.TooLarge},
		"broken connection": {io.MultiReader(strings.NewReader(`[{},{`), iotest.ErrReader(io.ErrUnexpectedEOF)), 1, errcode.Disconnected},
	} {
		messages, code := 0, 0
		if err := readMessages(tc.body, 100, func([]byte) *errcode.Error { messages++; return nil }); err != nil {
			code = err.Code
		}
		if messages != tc.messages || code != tc.code {
			t.Errorf("%s: got %d messages and code %d, want %d and %d", name, messages, code, tc.messages, tc.code)
		}
	}
}

// FuzzBodies checks that readMessages accepts exactly the JSON arrays, and that appendArray restores them as one line of ASCII.
func FuzzBodies(f *testing.F) {
	f.Add([]byte(`[]`))
	f.Add([]byte("[{\"data\":\"é€😀\\n\",\n\"extras\":{\r\n}}, 1]"))
	f.Add([]byte(`[{},]`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var elements []byte
		err := readMessages(bytes.NewReader(body), len(body), func(message []byte) *errcode.Error {
			elements = append(append(elements, message...), ',')
			return nil
		})
		if isArray := json.Valid(body) && bytes.TrimSpace(body)[0] == '['; isArray != (err == nil) {
			t.Fatalf("is an array: %v, but the error is %v", isArray, err)
		}
		var want, got any
		if err != nil || json.Unmarshal(body, &want) != nil {
			return
		}
		array := appendArray(nil, elements)
		if err := json.Unmarshal(array, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q became %q: %v", body, array, err)
		}
		if i := bytes.IndexFunc(array, func(r rune) bool { return r == '\n' || r >= utf8.RuneSelf }); i != len(array)-1 {
			t.Fatalf("%q is not one line of ASCII", array)
		}
	})
}
