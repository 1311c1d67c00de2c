package dialects

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

const (
	dialTimeout = 2 * time.Second
	joinTimeout = 12 * time.Second
	// pingEvery is the interval and the timeout of pings, so a client notices a silent node within twice this time.
	pingEvery = 5 * time.Second
	// generation is how long a user ID is handed out. Users must not return forever, or a lost member_removed would go unnoticed.
	generation = 10 * time.Second
)

// protocol is the client side of one dialect.
type protocol interface {
	// connect opens a connection. ctx covers only the dial.
	connect(ctx context.Context, u *user, addr string) (connection, error)
}

// connection is used for one session.
type connection interface {
	// serve joins the user's channel, calls confirmed when the server has confirmed that, and reads until the subscription or ctx ends.
	serve(ctx context.Context, confirmed func()) error
	// leave asks the server to end the subscription.
	leave(ctx context.Context)
	Ping(ctx context.Context) error
	Close()
}

// errTerminal marks a response after which an official SDK would stop retrying. No fault justifies one.
var errTerminal = errors.New("terminal error")

// user is one client. It has one session at a time, mostly under a different ID than the previous one.
type user struct {
	group    *Group
	protocol protocol
	name     string
	channel  string
	stays    bool // it remains connected after EndChurn
	rng      *rand.Rand
	id       string // of the current session
	lastEnd  string // guarded by group.mu
}

func (u *user) between(least, most time.Duration) time.Duration {
	return least + time.Duration(u.rng.Int64N(int64(most-least)))
}

func (u *user) run(ctx context.Context) {
	life := u.group.churn
	if u.stays {
		life = ctx
	}
	for reload := false; life.Err() == nil; {
		if !reload {
			u.id = fmt.Sprintf("u%d-%d", time.Since(u.group.began)/generation, u.rng.IntN(2))
		}
		pause := u.between(100*time.Millisecond, time.Second)
		wasConfirmed := u.session(life)
		if reload = u.rng.IntN(2) == 0; wasConfirmed && !reload {
			pause = u.between(0, 6*time.Second)
		}
		sleep(life, pause)
	}
}

// session connects to a random node and stays for a random time. It reports whether the server confirmed the session.
func (u *user) session(life context.Context) bool {
	nodes := u.group.cfg.Nodes()
	node, asked := u.rng.IntN(len(nodes)), time.Now()
	dialing, cancel := context.WithTimeout(life, dialTimeout)
	conn, err := u.protocol.connect(dialing, u, nodes[node])
	cancel()
	index := 0
	u.group.record(func(o *Observed) {
		if err != nil {
			u.lastEnd = err.Error()
			return
		}
		index = len(o.Sessions)
		o.Sessions = append(o.Sessions, Session{Client: u.name, Node: node, Channel: u.channel, User: u.id, Asked: asked})
	})
	if err != nil {
		return false
	}

	// The socket is closed only after the end of the session has been recorded.
	ctx, closeSocket := context.WithCancel(context.WithoutCancel(life))
	confirmed, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		defer closeSocket()
		u.end(index, conn.serve(ctx, func() {
			u.group.record(func(o *Observed) {
				if s := &o.Sessions[index]; s.Left.IsZero() && s.Confirmed.IsZero() {
					s.Confirmed = time.Now()
					close(confirmed)
				}
			})
		}))
	}()
	wasConfirmed, why := u.stay(ctx, life, conn, confirmed)
	u.end(index, why)
	if u.rng.IntN(3) > 0 {
		conn.leave(ctx)
	}
	closeSocket()
	conn.Close()
	<-ended
	return wasConfirmed
}

// stay waits until a session should end, and returns the reason. ctx ends with the connection.
func (u *user) stay(ctx, life context.Context, conn connection, confirmed <-chan struct{}) (wasConfirmed bool, why error) {
	timer, ping := time.NewTimer(joinTimeout), time.NewTicker(pingEvery)
	defer timer.Stop()
	defer ping.Stop()
	for {
		select {
		case <-confirmed:
			confirmed, wasConfirmed = nil, true
			timer.Reset(u.between(200*time.Millisecond, []time.Duration{5 * time.Second, 5 * time.Second, 40 * time.Second}[u.rng.IntN(3)]))
		case <-timer.C:
			if !wasConfirmed {
				return false, errors.New("no confirmation")
			}
			if u.group.churn.Err() == nil {
				return true, errors.New("left")
			}
		case <-ping.C:
			pinging, cancel := context.WithTimeout(ctx, pingEvery)
			stop := context.AfterFunc(life, cancel)
			err := conn.Ping(pinging)
			stop()
			if cancel(); err != nil {
				return wasConfirmed, err
			}
		case <-ctx.Done():
			return wasConfirmed, ctx.Err()
		case <-life.Done():
			return wasConfirmed, errors.New("left")
		}
	}
}

// end records the end of a session. Only the first reason counts.
func (u *user) end(index int, why error) {
	u.group.record(func(o *Observed) {
		s := &o.Sessions[index]
		if !s.Left.IsZero() {
			return
		}
		s.Left, s.Why, u.lastEnd = time.Now(), why.Error(), why.Error()
		if errors.Is(why, errTerminal) {
			o.Problems = append(o.Problems, checker.Violation{Promise: "dialect", Channel: s.Channel, What: fmt.Sprintf("client %s at node %d: %v", u.name, s.Node, why)})
		}
	})
}
