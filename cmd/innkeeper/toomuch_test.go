package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// much is a number of repetitions.
func much(text string, n int) string { return strings.Repeat(text, n) }

// posting is a request with a body.
func posting(path, media, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic ZGVtby5yb290OmdlaGVpbQ==\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s", path, media, len(body), body)
}

func getting(path, headers string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic ZGVtby5yb290OmdlaGVpbQ==\r\n" + headers + "\r\n"
}

// frameHead begins a masked frame of a client. The mask is 0.
func frameHead(first byte, length uint64) string {
	b := binary.BigEndian.AppendUint64([]byte{first, 0xff}, length)
	return string(append(b, 0, 0, 0, 0))
}

const text, binaryFrame, unfinished, continuation = 0x81, 0x82, 0x01, 0x00

// TestTooMuch sends more than docs/backend/limits.md allows of everything. Each time the node says so within moments, uses little memory
// and goes on serving others.
func TestTooMuch(t *testing.T) {
	t.Parallel()
	const memory = 160 << 20 // a node that has just started takes some 60 MB
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	p := s.serve(t).ready(s)
	const publish, jsonType, msgpack = "/channels/chat:a/messages", "application/json", "application/x-msgpack"
	chunked := strings.Replace(posting(publish, jsonType, ""), "Content-Length: 0", "Transfer-Encoding: chunked", 1)
	open := getting("/?v=5&format=json", upgrade)
	openBinary := getting("/?v=5&format=msgpack", upgrade)
	for _, c := range []struct {
		about   string
		admin   bool
		request string
		more    string // is sent behind it until there is an answer
		want    string
	}{
		{about: "headers", request: "GET /time HTTP/1.1\r\nHost: x\r\n", more: "X-A: b\r\n", want: "HTTP/1.1 431 "},
		{about: "one header", request: "GET /time HTTP/1.1\r\nHost: x\r\nX: ", more: "a", want: "HTTP/1.1 431 "},
		{about: "path", request: "GET /", more: "a", want: "HTTP/1.1 431 "},
		{about: "headers of a WebSocket", request: strings.TrimSuffix(open, "\r\n"), more: "X-A: b\r\n", want: "HTTP/1.1 431 "},
		{about: "headers of an operator", admin: true, request: "GET /metrics HTTP/1.1\r\nHost: x\r\n", more: "X-A: b\r\n", want: "HTTP/1.1 431 "},
		{about: "body", request: posting(publish, jsonType, much("x", 524_289)), want: "HTTP/1.1 413 |40009"},
		{about: "body without a length", request: chunked, more: "400\r\n" + much("x", 1024) + "\r\n", want: "HTTP/1.1 413 |40009"},
		{about: "compressed body", request: strings.Replace(posting(publish, jsonType, "{}"), "Host", "Content-Encoding: gzip\r\nHost", 1), want: "HTTP/1.1 400 |Content-Encoding"},
		{about: "message", request: posting(publish, jsonType, `{"data":"`+much("x", 65_537)+`"}`), want: "HTTP/1.1 400 |40009"},
		{about: "nesting", request: posting(publish, jsonType, `{"data":`+much("[", 100)+much("]", 100)+"}"), want: "HTTP/1.1 400 |64 levels"},
		{about: "nesting without end", request: posting(publish, jsonType, much("[", 500_000)), want: "HTTP/1.1 400 |64 levels"},
		{about: "nesting in msgpack", request: posting(publish, msgpack, much("\x91", 500_000)), want: "HTTP/1.1 400 |64 levels"},
		{about: "lengths that are not there", request: posting(publish, msgpack, "\xdd\xff\xff\xff\xff"), want: "HTTP/1.1 400 "},
		{about: "text that is not there", request: posting(publish, msgpack, "\x81\xa4data\xdb\xff\xff\xff\xff"), want: "HTTP/1.1 400 "},
		{about: "name of a channel", request: getting("/channels/"+much("x", 2049), ""), want: "HTTP/1.1 400 |40010"},
		{about: "batch", request: posting("/messages", jsonType, "["+much(`{"channels":"a","messages":{}},`, 100)+`{"channels":"a","messages":{}}]`), want: "HTTP/1.1 400 "},
		{about: "client id", request: getting("/channels", "X-Ably-ClientId: "+much("eHh4", 400)+"\r\n"), want: "HTTP/1.1 400 |40012"},
		{about: "frame", request: open + frameHead(text, 524_289), more: " ", want: `"code":40009|` + "\x03\xf1"},
		{about: "frame of all there is", request: open + frameHead(text, 1<<62), more: " ", want: `"code":40009|` + "\x03\xf1"},
		{about: "parts of a frame", request: open + frameHead(unfinished, 0), more: frameHead(continuation, 4) + "    ", want: `"code":40009|` + "\x03\xf1"},
		{about: "nesting in a frame", request: open + frameHead(text, 500_000) + `{"x":` + much("[", 500_000), want: `"code":80013|64 levels|` + "\x03\xef"},
		{about: "nesting in a msgpack frame", request: openBinary + frameHead(binaryFrame, 500_000) + "\x81\xa1x" + much("\x91", 500_000), want: "64 levels|\x03\xef"},
		{about: "channels of a connection", request: open + channels(201), want: `"code":90010`},
		{about: "channels of a stream", request: getting("/sse?v=1.2&channels="+names(201), ""), want: "90010"},
		{about: "body of an operator", admin: true, request: posting("/v1/accounts/default/apps", jsonType, `{"name":"`+much("x", 256<<10)+`"}`), want: "HTTP/1.1 413 |40009"},
		{about: "nesting by an operator", admin: true, request: posting("/v1/accounts/default/apps", jsonType, much("[", 200_000)), want: "HTTP/1.1 400 "},
		{about: "body that nobody reads", admin: true, request: strings.Replace(posting("/cluster/repartition", jsonType, ""), "Content-Length: 0", "Transfer-Encoding: chunked", 1), more: "4\r\nxxxx\r\n", want: "HTTP/1.1 400 "},
	} {
		t.Run(c.about, func(t *testing.T) {
			addr := s.client
			if c.admin {
				addr = s.admin
			}
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(patience))
			go func() {
				_, err := io.WriteString(conn, c.request)
				for more := much(c.more, 1000); more != "" && err == nil; { // until the node has had enough
					_, err = io.WriteString(conn, more)
				}
			}()
			began, answer := time.Now(), ""
			for r, b := bufio.NewReader(conn), make([]byte, 4096); err == nil && !has(answer, c.want); {
				var n int
				n, err = r.Read(b)
				answer += string(b[:n])
			}
			if !has(answer, c.want) {
				t.Errorf("after %v, %v: answered %.600q, want %q", time.Since(began), err, answer, c.want)
			}
			t.Logf("%v %.300q", time.Since(began), answer)
			if res, err := http.Get("http://" + s.client + "/time"); err != nil || res.StatusCode != http.StatusOK {
				t.Errorf("others are answered %v, %v", res, err)
			}
		})
	}
	if peak := p.peak(t); peak > memory {
		t.Errorf("the node took %d MB, want at most %d", peak>>20, memory>>20)
	}
}

// TestTooManyOperators: the admin listener leaves the node its file descriptors, and says so.
func TestTooManyOperators(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serveUnder(t, 1024).ready(s)
	var open []net.Conn
	answer := make([]byte, 1000)
	for !has(string(answer), "HTTP/1.1 503 |50004|admin listener") {
		if len(open) == 300 {
			t.Fatal("300 connections are open")
		}
		conn, err := net.Dial("tcp", s.admin)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		open = append(open, conn)
		if len(open) > 32 { // from then on it may be refused
			conn.SetDeadline(time.Now().Add(patience))
			io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n")
			conn.Read(answer)
		}
	}
	for _, conn := range open {
		conn.Close()
	}
	until(t, "room after the others have left", func() bool {
		res, err := http.Get("http://" + s.admin + "/healthz")
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
	})
}

// has says whether a text has all parts.
func has(answer, parts string) bool {
	for part := range strings.SplitSeq(parts, "|") {
		if !strings.Contains(answer, part) {
			return false
		}
	}
	return true
}

// names are so many channels.
func names(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "c%d,", i)
	}
	return strings.TrimSuffix(b.String(), ",")
}

// channels are frames that attach to so many.
func channels(n int) string {
	var b strings.Builder
	for i := range n {
		frame := fmt.Sprintf(`{"action":10,"channel":"c%d"}`, i)
		b.WriteString(frameHead(text, uint64(len(frame))) + frame)
	}
	return b.String()
}
