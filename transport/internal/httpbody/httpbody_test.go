package httpbody

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
)

func TestRead(t *testing.T) {
	for _, size := range []int{0, 1, smallBytes, smallBytes + 1} {
		for _, length := range []int{size, -1} {
			text := strings.Repeat("x", size)
			request := func() *http.Request {
				r := httptest.NewRequest(http.MethodPost, "/", iotest.OneByteReader(strings.NewReader(text)))
				r.ContentLength = int64(length)
				return r
			}
			if got, err := Read(nil, request(), int64(size)); err != nil || string(got) != text {
				t.Errorf("%d bytes with length %d: got %d bytes and %v", size, length, len(got), err)
			}
			_, err := Read(nil, request(), int64(size-1))
			if _, tooLarge := errors.AsType[*http.MaxBytesError](err); size > 0 && !tooLarge {
				t.Errorf("%d bytes with length %d, above the limit: %v", size, length, err)
			}
		}
	}
	short := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("ab"))
	short.ContentLength = 3
	if _, err := Read(nil, short, 10); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a body that ends early: %v", err)
	}
}
