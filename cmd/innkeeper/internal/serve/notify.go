package serve

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// notifyTimeout bounds one notification. systemd reads them at once; while it does not, the node goes on.
const notifyTimeout = time.Second

// notifier tells systemd about the service, as sd_notify(3) describes. It does nothing without NOTIFY_SOCKET. The goroutine of
// supervise calls it, so that the watchdog watches that goroutine, too.
type notifier struct {
	socket string
	beat   time.Duration // between two signs of life, 0 for none
	beaten time.Time
	ready  bool // the node was ready once
	failed bool // and logged
	log    *slog.Logger
}

func newNotifier(env terminal.Env, log *slog.Logger) *notifier {
	n := &notifier{socket: env.Variable("NOTIFY_SOCKET"), log: log}
	if pid := env.Variable("WATCHDOG_PID"); pid == "" || pid == strconv.Itoa(os.Getpid()) {
		usec, _ := strconv.ParseInt(env.Variable("WATCHDOG_USEC"), 10, 64)
		n.beat = time.Duration(usec) * time.Microsecond / 3
	}
	return n
}

// state reports whether the node serves, nil, or why not.
func (n *notifier) state(err error) {
	if err != nil {
		n.send("STATUS=Not ready: " + strings.ReplaceAll(err.Error(), "\n", "; "))
		return
	}
	n.ready = true
	n.send("READY=1\nSTATUS=Ready")
}

// alive is called often and sends what the watchdog waits for.
func (n *notifier) alive() {
	if n.beat > 0 && time.Since(n.beaten) >= n.beat {
		n.beaten = time.Now()
		n.send("WATCHDOG=1")
	}
}

// reload reports that reload runs. Before the node is ready there is nothing to report: READY=1 would end its start.
func (n *notifier) reload(reload func()) {
	if n.ready {
		n.send(fmt.Sprintf("RELOADING=1\nMONOTONIC_USEC=%d", monotonicClock().Microseconds()))
		defer n.send("READY=1")
	}
	reload()
}

func (n *notifier) stopping() { n.send("STOPPING=1\nSTATUS=Stopping") }

func (n *notifier) send(text string) {
	if n.socket == "" {
		return
	}
	err := notify(n.socket, text)
	if err != nil && !n.failed {
		n.log.Warn("cannot notify systemd", "socket", n.socket, "err", err)
	}
	n.failed = err != nil
}

func notify(socket, text string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetWriteDeadline(time.Now().Add(notifyTimeout))
	_, err = conn.Write([]byte(text))
	return err
}
