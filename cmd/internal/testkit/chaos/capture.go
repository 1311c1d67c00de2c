package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/secure"
	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/transport/ably/wire"
)

// A capture: tcpdump records all that three nodes, their clients, an operator and a webhook receiver send each other. In a cluster with
// TLS and a secret no planted text may be readable in it. In a second cluster, without them, each must be found where it is sent: so
// the search can find them.

// Ways between the parts, by the port of the server.
var captureWays = []struct {
	name string
	port uint16
}{{"clients", 8080}, {"operator", 8090}, {"webhook", 9000}, {"between nodes", 7900}, {"gossip", 7910}}

// planted is a text that must not be readable.
type planted struct {
	what, text string
	ways       []string // on which an open cluster shows it; none for what an open cluster does not have
}

const captureMax = time.Minute // for one cluster, on a busy machine

// captureMain runs `chaos capture` and returns the exit code.
func captureMain(bin string, args []string) int {
	flags := flag.NewFlagSet("capture", flag.ExitOnError)
	keep := flags.Bool("keep", false, "keep the directory with configurations, logs and captures")
	flags.Parse(args)
	fail := func(err error) int {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return 1
	}
	if flags.NArg() > 0 {
		return fail(fmt.Errorf("unknown argument %q; capture takes only -keep", flags.Arg(0)))
	}
	if hubPid() == 0 {
		if err := capturePossible(); err != nil {
			return fail(err)
		}
		code, err := underHub(captureNodes, append([]string{"-innkeeper", bin, "capture"}, args...))
		if err != nil {
			return fail(err)
		}
		return code
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	bin, err := filepath.Abs(bin)
	if err != nil {
		return fail(err)
	}
	dir, began := filepath.Join(runDir(hubPid()), "capture"), time.Now()
	closed, err := captured(ctx, bin, filepath.Join(dir, "closed"), true)
	var open *capture
	if err == nil {
		open, err = captured(ctx, bin, filepath.Join(dir, "open"), false)
	}
	if ctx.Err() != nil {
		discard(dir)
		return fail(errors.New("interrupted; nothing is left"))
	}
	if err != nil {
		return fail(fmt.Errorf("%w (logs: %s)", err, dir))
	}
	text, wrong := compareCaptures(closed, open)
	fmt.Print(text)
	if len(wrong) > 0 {
		fmt.Printf("FAIL  capture (%.0f s); kept: %s\n      %s\n", time.Since(began).Seconds(), dir, strings.Join(wrong, "\n      "))
		return 1
	}
	fmt.Printf("ok    capture (%.0f s): with TLS and a secret nothing planted can be read; without them all of it can\n", time.Since(began).Seconds())
	if *keep {
		fmt.Println("kept:", dir)
	} else {
		discard(dir)
	}
	return 0
}

// capturePossible says what this machine lacks.
func capturePossible() error {
	if os.Geteuid() != 0 {
		return errors.New("a capture needs network namespaces: run this as root")
	}
	for _, tool := range [][2]string{{"ip", "iproute2"}, {"tcpdump", "tcpdump"}} {
		if _, err := exec.LookPath(tool[0]); err != nil {
			return fmt.Errorf("a capture needs the program %s: install the package %s", tool[0], tool[1])
		}
	}
	return nil
}

const captureNodes = 3

// capture is one cluster and what was recorded of it.
type capture struct {
	closed    bool
	dir       string
	nodes     []*process.Node
	web       *http.Client // trusts the certificate
	authority string       // file with it
	token     string       // of the operator
	plants    []planted
	sent      []sent
}

// captures is how often a capture is tried on a machine that is too busy for it.
const captures = 4

// captured runs a cluster, with TLS and a secret if closed is set, has all planted texts sent, and returns the record. It starts over if the
// record has gaps.
func captured(ctx context.Context, bin, dir string, closed bool) (*capture, error) {
	for attempt := 1; ; attempt++ {
		c, err := captureOnce(ctx, bin, filepath.Join(dir, fmt.Sprint(attempt)), closed)
		if attempt == captures || !errors.Is(err, errGaps) {
			return c, err
		}
		fmt.Println("     ", err, "– once more")
	}
}

func captureOnce(ctx context.Context, bin, dir string, closed bool) (*capture, error) {
	ctx, cancel := context.WithTimeout(ctx, captureMax)
	defer cancel()
	c := &capture{closed: closed, dir: dir, web: process.Web, token: rand.Text()}
	if err := c.configure(); err != nil {
		return nil, err
	}
	tap, err := listen(ctx, filepath.Join(dir, "packets"))
	if err != nil {
		return nil, err
	}
	defer tap.run.Stop()
	defer process.Kill(c.nodes...)
	for _, n := range c.nodes {
		if err := n.Start(bin); err != nil {
			return nil, err
		}
	}
	for _, n := range c.nodes {
		if err := n.AwaitReady(ctx); err != nil {
			return nil, err
		}
	}
	if err := c.plant(ctx); err != nil {
		return nil, err
	}
	process.Kill(c.nodes...)
	c.sent, err = tap.end()
	return c, err
}

// configure writes the configurations, and the certificate if the cluster is closed.
func (c *capture) configure() error {
	for i := range captureNodes {
		n := process.NewNode(c.dir, i, nodeIP(i), [4]int{8080, 8090, 7900, 7910})
		n.In = inNamespace(nodeName(hubPid(), i))
		c.nodes = append(c.nodes, n)
	}
	common := fmt.Sprintf("admin: {tokens: [%q]}\napps:\n- {id: demo, keys: [{key: %q, capability: {\"*\": [\"*\"]}}]}\n", c.token, demoKey)
	if !c.closed {
		common += fmt.Sprintf("cluster: {secrets: [%s]}\n", secure.Plaintext)
	}
	if err := process.Configure(c.nodes, common); err != nil || !c.closed {
		return err
	}
	cert, key := filepath.Join(c.dir, "tls.crt"), filepath.Join(c.dir, "tls.key")
	c.authority = cert
	hosts := []string{hubIP}
	for i := range captureNodes {
		hosts = append(hosts, nodeIP(i))
	}
	trusting, err := process.Certify(cert, key, hosts...)
	if err != nil {
		return err
	}
	c.web = &http.Client{Timeout: process.Web.Timeout, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: trusting}}
	secret := secure.NewSecret()
	c.plants = append(c.plants, planted{what: "cluster secret", text: secret})
	for _, n := range c.nodes {
		n.Trusting = c.web
		files := fmt.Sprintf("{cert_file: %q, key_file: %q}", cert, key)
		if err := n.Edit(func(text string) string {
			return strings.Replace(text, "node:\n", "node:\n  tls: "+files+"\n  admin_tls: "+files+"\n", 1) + fmt.Sprintf("cluster: {secrets: [%q]}\n", secret)
		}); err != nil {
			return err
		}
	}
	return nil
}

// url is an address of this cluster as a URL.
func (c *capture) url(addr string) string {
	if c.closed {
		return "https://" + addr
	}
	return "http://" + addr
}

// control has the operator make a request to the control API of the first node.
func (c *capture) control(ctx context.Context, method, path string, body any) (any, error) {
	return callAs(ctx, c.web, method, c.url(c.nodes[0].Admin)+path, body, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+c.token) })
}

// plant sends every planted text wherever it is sent in use.
func (c *capture) plant(ctx context.Context) error {
	add := func(what, text string, ways ...string) string {
		c.plants = append(c.plants, planted{what, text, ways})
		return text
	}
	header := add("header of a rule", rand.Text(), "operator", "between nodes", "webhook")
	channel := add("channel name", rand.Text(), "clients", "between nodes", "webhook")
	guest := add("client id", rand.Text(), "clients", "between nodes", "webhook")
	message := add("message", rand.Text(), "clients", "between nodes", "webhook")
	presence := add("presence data", rand.Text(), "clients", "between nodes")
	add("token of an operator", c.token, "operator")

	hook, err := c.receive(header)
	if err != nil {
		return err
	}
	defer hook.close()
	type m = map[string]any
	target := m{"url": hook.url, "headers": m{"X-Planted": header}, "format": "ably"}
	if c.closed {
		target["tls"] = m{"ca_file": c.authority}
	}
	var key string
	for _, step := range []struct {
		path string
		body m
	}{
		{"/v1/accounts/default/apps", m{"id": "vault", "name": "Vault"}},
		{"/v1/apps/vault/rules", m{"id": "hook", "source": "channel.message", "target": target}},
		{"/v1/apps/vault/keys", m{"id": "web", "name": "web", "capability": m{"*": []string{"*"}}}},
	} {
		answer, err := c.control(ctx, "POST", step.path, step.body)
		if err != nil {
			return err
		}
		if made, ok := answer.(m); ok {
			key, _ = made["key"].(string)
		}
	}
	_, secret, _ := strings.Cut(key, ":")
	add("secret of a key", secret, "operator", "between nodes", "clients")
	answer, err := c.control(ctx, "GET", "/cluster", nil)
	if err != nil {
		return err
	}
	about, _ := answer.(m)
	id, _ := about["node"].(string)
	add("id of a node", id, "between nodes", "gossip")
	if len(secret) < 16 || len(id) < 16 {
		return fmt.Errorf("the key %q or the node id %q is too short to be searched for", key, id)
	}
	if err := c.talk(ctx, key, channel, guest, message, presence); err != nil {
		return err
	}
	select {
	case <-hook.got:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the webhook receiver got no message with the rule's header: %w", ctx.Err())
	}
}

// talk has a client at each node enter a channel, publish and hear all others, and ask for the history over REST.
func (c *capture) talk(ctx context.Context, key, channel, guest, message, presence string) error {
	var conns []*client.Conn
	defer func() {
		for _, conn := range conns {
			conn.Close()
		}
	}()
	for i, n := range c.nodes {
		at := client.Endpoint{HTTP: c.web, TLS: c.closed, Key: key, Format: []wire.Format{wire.JSON, wire.MsgPack}[i%2], Params: url.Values{"clientId": {guest}}}
		conn, err := c.join(ctx, at, n.Client, channel)
		if err != nil {
			return err
		}
		conns = append(conns, conn)
	}
	for i, conn := range conns {
		kind := []frame.DataKind{frame.StringData, frame.BinaryData}[i%2] // JSON has binary data in base64
		conn.Send(wire.AppendClientPresence(nil, conn.Format, channel, 0, frame.Member{Action: frame.Enter, ClientID: guest, Kind: kind, Data: []byte(presence)}))
		conn.Send(wire.AppendPublish(nil, conn.Format, channel, 1, nil, frame.Message{Name: "m", Kind: kind, Data: []byte(message)}))
	}
	for i, conn := range conns {
		for messages, members := 0, 0; messages < len(conns) || members < len(conns); {
			pm, err := conn.Receive(ctx)
			if err != nil {
				return fmt.Errorf("the client of %s heard %d messages and saw %d members: %w", c.nodes[i].Name, messages, members, err)
			}
			if pm.Action == wire.ActionNack || pm.Action == wire.ActionError {
				return fmt.Errorf("the client of %s was refused: %w", c.nodes[i].Name, pm.Error)
			}
			messages += len(pm.Messages)
			members += len(pm.Presence)
		}
		at := client.Endpoint{HTTP: c.web, TLS: c.closed, Key: key}
		if _, err := at.Call(ctx, "GET", c.nodes[i].Client, "/channels/"+channel+"/messages", nil); err != nil {
			return err
		}
	}
	return nil
}

// join connects and attaches. A node may not know the new key for a moment.
func (c *capture) join(ctx context.Context, at client.Endpoint, addr, channel string) (*client.Conn, error) {
	for {
		conn, _, err := at.Connect(ctx, addr)
		if err == nil {
			return conn, conn.Attach(ctx, channel)
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(20 * time.Millisecond): // another process has no other way to tell
		}
	}
}

// vaultHook is the receiver of the rule.
type vaultHook struct {
	url   string
	got   chan struct{} // has one once a request came with the header
	close func() error
}

// receive serves the webhook receiver in the hub's namespace, as the cluster serves its clients.
func (c *capture) receive(header string) (*vaultHook, error) {
	l, err := net.Listen("tcp", hubIP+":9000")
	if err != nil {
		return nil, err
	}
	h := &vaultHook{url: c.url(l.Addr().String()) + "/", got: make(chan struct{}, 1)}
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if io.Copy(io.Discard, r.Body); r.Header.Get("X-Planted") == header {
			select {
			case h.got <- struct{}{}:
			default:
			}
		}
	})}
	h.close = server.Close
	go func() { // ends with close
		if c.closed {
			server.ServeTLS(l, c.authority, filepath.Join(c.dir, "tls.key"))
		} else {
			server.Serve(l)
		}
	}()
	return h, nil
}

// found says on which ways each planted text can be read, and how many bytes went each way.
func (c *capture) found() (seen map[string][]string, size map[string]int) {
	seen, size = map[string][]string{}, map[string]int{}
	data := map[string][]unmasked{}
	for _, s := range c.sent {
		way := "elsewhere"
		for _, w := range captureWays {
			if w.port == s.port {
				way = w.name
			}
		}
		size[way] += len(s.data)
		data[way] = append(data[way], unmask(s.data))
	}
	for _, p := range c.plants {
		for way, streams := range data {
			if slices.ContainsFunc(streams, func(b unmasked) bool { return readable(p.text, b) }) {
				seen[p.what] = append(seen[p.what], way)
			}
		}
	}
	return seen, size
}

// compareCaptures judges: a table, and what must not be.
func compareCaptures(closed, open *capture) (table string, wrong []string) {
	var b bytes.Buffer
	hidden, much := closed.found()
	shown, more := open.found()
	fmt.Fprintf(&b, "%-22s %-42s %s\n", "", "without TLS and secret, readable", "with them")
	for _, p := range closed.plants {
		i := slices.IndexFunc(open.plants, func(o planted) bool { return o.what == p.what })
		where := "(has none)"
		if i >= 0 {
			slices.Sort(shown[p.what])
			where = strings.Join(shown[p.what], ", ")
		}
		result := "nowhere"
		if len(hidden[p.what]) > 0 {
			result = strings.Join(hidden[p.what], ", ")
			wrong = append(wrong, fmt.Sprintf("%s can be read in spite of TLS and secret: %s", p.what, result))
		}
		fmt.Fprintf(&b, "%-22s %-42s %s\n", p.what, where, result)
		for _, way := range p.ways {
			if !slices.Contains(shown[p.what], way) {
				wrong = append(wrong, fmt.Sprintf("%s was not found without TLS and secret (%s): the search proves nothing", p.what, way))
			}
		}
	}
	for _, w := range captureWays {
		fmt.Fprintf(&b, "%-22s %-42d %d\n", "bytes, "+w.name, more[w.name], much[w.name])
		if much[w.name] == 0 || more[w.name] == 0 {
			wrong = append(wrong, "nothing was recorded: "+w.name)
		}
	}
	return b.String(), wrong
}
