package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
)

// maxCommandWorkers bounds the connections that one command runs on at the same time, on each node.
const maxCommandWorkers = 32

// UserCommand is a request to all connections of a user. Nodes exchange it as JSON, so its fields must not be renamed.
type UserCommand struct {
	App      string
	User     string
	AllUsers bool   // addresses every user of the app instead
	Kind     string // names the dialect and the operation
	Payload  []byte
}

// Commander is a Handler that accepts UserCommands.
type Commander interface {
	// Command runs within Conn.Do. It returns nil if it has no reply, and must ignore kinds of other dialects.
	Command(c *Conn, kind string, payload []byte) (reply []byte)
}

// Users sends commands to the connections of a user on all nodes. It reaches the connections for which Conn.SetUser was called.
type Users struct {
	nodes Nodes
	index userIndex
}

// SetUser makes an accepted connection reachable by commands to a user, in place of any earlier one. The user may be empty.
func (c *Conn) SetUser(user string) {
	if c.requireLogin() {
		c.g.users.index.remove(c)
		c.g.users.index.add(c, c.Identity().App, strings.Clone(user))
	}
}

// Send runs a command on every node and returns the replies of the connections, in no particular order. It succeeds if the user has no
// connection. After an error, some nodes may not have run the command, and the replies are those of the others.
func (u *Users) Send(ctx context.Context, cmd UserCommand) (replies [][]byte, err error) {
	var boots []uint64
	if u.nodes != nil {
		boots = u.nodes.Others()
	}
	request, err := json.Marshal(userRequest{cmd, []byte(cmd.User)})
	if err != nil {
		return nil, err
	}
	request = append([]byte{opUserCommand}, request...)
	remote, errs := make([][][]byte, len(boots)), make([]error, len(boots)+1)
	var asking sync.WaitGroup
	for i, boot := range boots {
		asking.Go(func() {
			answer, err := u.nodes.Ask(ctx, boot, request)
			if err == nil {
				err = json.Unmarshal(answer, &remote[i])
			}
			if !errors.Is(err, ErrNodeGone) { // its connections are gone too
				errs[i] = err
			}
		})
	}
	replies, errs[len(boots)] = u.run(ctx, cmd)
	asking.Wait()
	for _, r := range remote {
		replies = append(replies, r...)
	}
	if err := errors.Join(errs...); err != nil {
		return replies, fmt.Errorf("the command did not reach every node: %w", err)
	}
	return replies, nil
}

// userRequest carries the user as bytes, because JSON strings cannot hold invalid UTF-8.
type userRequest struct {
	UserCommand
	User []byte
}

// answer serves the request of another node.
func (u *Users) answer(ctx context.Context, request []byte) ([]byte, error) {
	var r userRequest
	if err := json.Unmarshal(request, &r); err != nil {
		return nil, fmt.Errorf("invalid user command: %w", err)
	}
	r.UserCommand.User = string(r.User)
	replies, err := u.run(ctx, r.UserCommand)
	if err != nil {
		return nil, err
	}
	return json.Marshal(replies)
}

// run runs a command on this node. Several workers share the connections, because a handler may be blocked for a while.
func (u *Users) run(ctx context.Context, cmd UserCommand) (replies [][]byte, err error) {
	conns := u.index.find(cmd.App, cmd.User, cmd.AllUsers)
	results := make([][]byte, len(conns))
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(len(conns), maxCommandWorkers) {
		workers.Go(func() {
			for ctx.Err() == nil {
				i := int(next.Add(1) - 1)
				if i >= len(conns) {
					return
				}
				if commander, ok := conns[i].handler.(Commander); ok {
					conns[i].Do(func() { results[i] = commander.Command(conns[i], cmd.Kind, cmd.Payload) })
				}
			}
		})
	}
	workers.Wait()
	for _, r := range results {
		if r != nil {
			replies = append(replies, r)
		}
	}
	if int(next.Load()) < len(conns) {
		err = ctx.Err()
	}
	return replies, err
}

// userIndex finds this gateway's connections by app and user. Each user's connections form a doubly linked list.
type userIndex struct {
	mu   sync.Mutex
	apps map[string]map[string]*userEntry // the head of each list
}

type userEntry struct {
	conn       *Conn
	user       string
	prev, next *userEntry
}

func (x *userIndex) add(c *Conn, app, user string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.apps == nil {
		x.apps = make(map[string]map[string]*userEntry)
	}
	users := x.apps[app]
	if users == nil {
		users = make(map[string]*userEntry)
		x.apps[app] = users
	}
	e := &userEntry{conn: c, user: user, next: users[user]}
	if e.next != nil {
		e.next.prev = e
	}
	users[user], c.user = e, e
}

func (x *userIndex) remove(c *Conn) {
	e := c.user
	if e == nil {
		return
	}
	c.user = nil
	x.mu.Lock()
	defer x.mu.Unlock()
	if e.next != nil {
		e.next.prev = e.prev
	}
	switch app := c.Identity().App; {
	case e.prev != nil:
		e.prev.next = e.next
	case e.next != nil:
		x.apps[app][e.user] = e.next
	case len(x.apps[app]) > 1:
		delete(x.apps[app], e.user)
	default:
		delete(x.apps, app)
	}
}

func (x *userIndex) find(app, user string, allUsers bool) (conns []*Conn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	collect := func(e *userEntry) {
		for ; e != nil; e = e.next {
			conns = append(conns, e.conn)
		}
	}
	if !allUsers {
		collect(x.apps[app][user])
		return conns
	}
	for _, head := range x.apps[app] {
		collect(head)
	}
	return conns
}
