package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"time"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// realtime is a connection of a command that stays attached. It ends the command when the first attempt fails, or when the
// server refuses for good; a connection that is lost later comes back.
type realtime struct {
	*client.Client
	client.Ignore // of what a command does not care about

	env       terminal.Env
	base      apiclient.Client
	connected bool // at least once
	lost      bool // since
	closing   bool
	cause     error              // of the end, once set
	ending    context.CancelFunc // says that the command is to end
	cut       context.CancelFunc // ends the connection as it is

	beforeClose func() // optional; it runs without the lock when the command is ending
}

const (
	// reconnectEvery is the wait between attempts to come back.
	reconnectEvery = time.Second
	// partingTime is how long the server has to take note that the client leaves: else it keeps the place for its return.
	partingTime = 500 * time.Millisecond
)

// prepare makes the client; on receives what happens to it.
func (r *realtime) prepare(env terminal.Env, base apiclient.Client, on client.Events, o client.Options) {
	r.env, r.base = env, base
	key := base.Key
	o.Endpoint.HTTP, o.Endpoint.TLS, o.Endpoint.Key, o.Endpoint.Format = base.HTTP, base.Scheme == "https", key, wire.JSON
	if !apiclient.IsKey(key) {
		o.Endpoint.Key, o.Endpoint.Params = "", url.Values{"accessToken": {key}}
	}
	o.On, o.Refused = on, r.refused
	o.Next = func() string { return base.Host + base.Path }
	o.Retry = func(bool) time.Duration {
		r.Lock()
		defer r.Unlock()
		if r.closing {
			r.cut()
		}
		return reconnectEvery
	}
	r.Client = client.New(o)
}

// follow stays connected until a signal, the end of the work or a refusal, and then closes the connection in order.
func (r *realtime) follow() error {
	stopped, stop := r.env.WhileRead()
	defer stop()
	ctx, cut := context.WithCancel(context.Background())
	defer cut()
	r.Lock()
	r.ending, r.cut = stop, cut
	r.Connect()
	r.Unlock()
	over := make(chan struct{})
	go func() {
		defer close(over)
		<-stopped.Done()
		if r.beforeClose != nil {
			r.beforeClose()
		}
		r.Lock()
		r.closing = true
		if r.IsConnected() {
			r.Client.Close()
		} else {
			cut()
		}
		r.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(partingTime):
			cut()
		}
	}()
	r.Run(ctx)
	<-over
	return r.cause
}

// end ends the command: because of an error, or since its work is done.
func (r *realtime) end(err error) {
	if !r.closing && r.cause == nil {
		r.cause = err
	}
	r.closing = true
	r.ending()
}

// refused implements client.Options.
func (r *realtime) refused(err error) {
	if said, ok := errors.AsType[*errcode.Error](err); ok {
		if !r.connected || said.StatusCode < 500 {
			r.end(r.explain(said))
		}
		return
	}
	if r.connected || r.closing {
		return // it comes back, or need not
	}
	if rejected, ok := errors.AsType[*client.Rejection](err); ok {
		var body struct{ Error errcode.Error }
		if json.Unmarshal(rejected.Body, &body) == nil && body.Error.Message != "" {
			err = errors.New(body.Error.Message)
		} else {
			err = fmt.Errorf("unexpected response from %s (status %d)\nis it the client address of a node?", r.base.Host, rejected.Status)
		}
		r.end(err)
		return
	}
	r.end(apiclient.WithRemedy(err))
}

// explain adds a remedy to what the server refused.
func (r *realtime) explain(said *errcode.Error) error {
	return apiclient.ExplainKey(said.StatusCode, errors.New(said.Message), r.base.Key)
}

// Connected implements client.Events.
func (r *realtime) Connected(_ *wire.ProtocolMessage, resumed bool) {
	if r.lost {
		text := "reconnected; no messages were missed"
		if !resumed {
			text = "connected again"
		}
		fmt.Fprintf(r.env.Stderr, "innkeeper: %s\n", text)
	}
	r.connected, r.lost = true, false
}

// Disconnected implements client.Events.
func (r *realtime) Disconnected(cause client.Cause, reason string) {
	if cause != client.ByClient && !r.closing {
		r.lost = true
		fmt.Fprintf(r.env.Stderr, "innkeeper: the connection to %s was lost (%s); connecting again\n", r.base.Host, reason)
	}
}

// Released implements client.Events.
func (r *realtime) Released(ch *client.Channel, cause client.Cause, reason string) {
	if cause == client.ByRefusal {
		r.end(fmt.Errorf("channel %s: %s", terminal.Printable(ch.Name), reason))
	}
}

// Failed implements client.Events.
func (r *realtime) Failed(format string, args ...any) {
	if r.connected { // else refused says it better
		r.end(fmt.Errorf(format, args...))
	}
}
