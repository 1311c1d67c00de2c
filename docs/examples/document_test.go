//go:build integration

package examples

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// TestDocument opens a document twice. scripts/chaos workers runs the same program through failures of nodes and workers.
func TestDocument(t *testing.T) {
	t.Parallel()
	e := run(t, "node", "document")
	edit := func(data string) {
		t.Helper()
		response, err := http.PostForm("http://"+e.broker+"/channels/doc:notes/messages?key=demo.root:secret", url.Values{"name": {"edit"}, "data": {data}})
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != http.StatusCreated {
			t.Fatalf("the edit %s got %s", data, response.Status)
		}
	}
	session := func(loaded, want string, edits ...string) {
		t.Helper()
		watch(t, "http://"+e.broker+"/sse?v=1.2&channels=doc:notes&key=demo.root:secret", func(m message) bool {
			if m.Name == "text" && m.Data == loaded {
				for _, data := range edits {
					edit(data)
				}
			}
			return m.Name == "text" && m.Data == want
		})
		e.until("innkeeper: doc:notes: stopped, because the channel was vacated")
		var history []message
		if read(t, "http://"+e.broker+"/channels/doc:notes/messages?limit=1&key=demo.root:secret", &history); history[0].Name != "saved" || history[0].Data != want {
			t.Errorf("the last message is %+v, want the saved text %q", history[0], want)
		}
	}
	dots := strings.Repeat(".", 120) // more than a page of history
	for range dots {
		edit(`{"insert":"."}`)
	}
	session(dots, "Hello"+dots, `null`, `{"at":-1,"insert":"x"}`, `{"at":0,"insert":"Hello"}`)
	e.seen = nil
	session("Hello"+dots, "Hi"+dots, `{"at":1,"remove":4,"insert":"i"}`)
	if text := strings.Join(e.seen, "\n"); !strings.Contains(text, "loaded 125 characters") {
		t.Errorf("the second process did not load the saved document:\n%s", text)
	}
}
