package ws

import (
	"bufio"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"
)

const deflateResponse15 = deflateResponse + "; server_max_window_bits=15"

var deflateOffers = map[string]string{
	"permessage-deflate":                                                         deflateResponse, // Firefox
	"permessage-deflate; client_max_window_bits":                                 deflateResponse, // Chromium and Node
	` Permessage-Deflate ;	CLIENT_max_window_bits = "10"`:                        deflateResponse,
	"permessage-deflate; server_no_context_takeover; client_no_context_takeover": deflateResponse,
	"permessage-deflate; server_max_window_bits=15":                              deflateResponse15,
	"permessage-deflate; server_max_window_bits=10, permessage-deflate":          deflateResponse,
	"x-webkit-deflate-frame,, permessage-deflate":                                deflateResponse,
	"other\npermessage-deflate":                                                  deflateResponse, // two header lines

	"":                                    "",
	"permessage-deflate=1":                "",
	"permessage-deflate; unknown":         "",
	`other; a="\", permessage-deflate, "`: "",
	"permessage-deflate; server_max_window_bits=10":                      "",
	"permessage-deflate; server_max_window_bits":                         "",
	"permessage-deflate; client_max_window_bits=16":                      "",
	"permessage-deflate; client_max_window_bits=08":                      "",
	"permessage-deflate; server_no_context_takeover=1":                   "",
	"permessage-deflate; client_max_window_bits; client_max_window_bits": "",
}

func TestNegotiateDeflate(t *testing.T) {
	for offer, want := range deflateOffers {
		if got := negotiateDeflate(strings.Split(offer, "\n")); got != want {
			t.Errorf("%q: got %q, want %q", offer, got, want)
		}
	}
}

// FuzzNegotiateDeflate checks that a response is one of the fixed ones, and only answers what was offered.
//
//fuzz:preauth
func FuzzNegotiateDeflate(f *testing.F) {
	for offer := range deflateOffers {
		f.Add(offer)
	}
	offered := map[string]*regexp.Regexp{
		"":                regexp.MustCompile(``),
		deflateResponse:   regexp.MustCompile(`(?m)(^|,)[ \t]*permessage-deflate[ \t]*($|[,;])`),
		deflateResponse15: regexp.MustCompile(`permessage-deflate[^,]*;[ \t]*server_max_window_bits[ \t]*=[ \t]*"?15`),
	}
	f.Fuzz(func(t *testing.T, header string) {
		got := negotiateDeflate(strings.Split(header, "\n"))
		if offer, ok := offered[got]; !ok || !offer.MatchString(strings.ToLower(header)) {
			t.Errorf("%q was answered with %q", header, got)
		}
	})
}

// upgradePeer sends a handshake with extra header lines, and returns both ends once Upgrade has returned.
func upgradePeer(t *testing.T, options Options, headers string) (*bufio.Reader, *echoPeer) {
	t.Helper()
	p, server, upgraded := &echoPeer{ended: make(chan error, 1)}, &Server{MaxMessageSize: 1 << 20}, make(chan error, 1)
	p.outbox.Init(&Group{Limit: 1 << 20}, p, nil)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		upgraded <- server.Upgrade(w, r, options, &p.Socket, &p.outbox, p)
	}))
	t.Cleanup(web.Close)
	client, err := net.Dial("tcp", web.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	client.SetDeadline(time.Now().Add(time.Minute))
	client.Write([]byte("GET / HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n" + headers + "\r\n"))
	if err := <-upgraded; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Close(false)
		server.Close()
	})
	return bufio.NewReader(client), p
}

func readSwitch(t *testing.T, r *bufio.Reader) http.Header {
	t.Helper()
	res, err := http.ReadResponse(r, nil)
	if err != nil || res.StatusCode != http.StatusSwitchingProtocols || res.Header.Get("Sec-WebSocket-Accept") != "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" {
		t.Fatalf("got %+v, %v; want status 101 and the key of RFC 6455, section 1.3", res, err)
	}
	return res.Header
}

func TestUpgradeNegotiates(t *testing.T) {
	const offer = "Sec-WebSocket-Extensions: permessage-deflate\r\n"
	for _, tc := range []struct {
		enabled     bool
		offer, want string
	}{{true, offer, deflateResponse}, {true, "", ""}, {false, offer, ""}} {
		replies, p := upgradePeer(t, Options{Subprotocols: []string{"b"}, Compression: tc.enabled}, "Sec-WebSocket-Protocol: a, b\r\n"+tc.offer)
		p.Start()
		h := readSwitch(t, replies)
		if h.Get(extensionsHeader) != tc.want || p.Compressed() != (tc.want != "") || h.Get("Sec-WebSocket-Protocol") != "b" {
			t.Errorf("%+v: got %v, compressed %v", tc, h, p.Compressed())
		}
		p.Stop()
		<-p.ended
	}
}

// The response waits in the outbox, where it must not be overtaken or discarded.
func TestResponsePrecedesTheFirstFrame(t *testing.T) {
	for name, send := range map[string]func(*Outbox){
		"send":    func(o *Outbox) { o.Send(pingFrame) },
		"resume":  func(o *Outbox) { o.Hold(); o.Resume(pingFrame) },
		"discard": func(o *Outbox) { o.Seal(pingFrame, true) },
	} {
		t.Run(name, func(t *testing.T) {
			replies, p := upgradePeer(t, Options{}, "")
			send(&p.outbox)
			readSwitch(t, replies)
			if op, _, err := readServerFrame(replies); op != OpPing || err != nil {
				t.Errorf("got opcode %d, %v", op, err)
			}
		})
	}
}
