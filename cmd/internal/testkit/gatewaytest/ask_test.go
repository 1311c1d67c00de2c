package gatewaytest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

// TestForgottenQuestionsAreNotAsked: what a caller has given up while no owner could be reached is not said when one can. The
// caller may have published it through another node since.
func TestForgottenQuestionsAreNotAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false, nil)
		defer w.close()
		w.warm("room")
		w.unroute()
		ctx, cancel := context.WithCancel(t.Context())
		given := make(chan error)
		for _, ask := range []func() error{
			func() error {
				_, err := w.g.Channels().Publish(ctx, "demo", "room", frame.Publish{Messages: []frame.Message{{Name: "given up"}}})
				return err
			},
			func() error {
				_, _, err := w.g.Channels().List(ctx, "demo", frame.Position{}, "", 10)
				return err
			},
		} {
			go func() { given <- ask() }()
		}
		synctest.Wait()
		cancel()
		for range 2 {
			if err := <-given; !errors.Is(err, context.Canceled) {
				t.Errorf("got %v", err)
			}
		}
		synctest.Wait()
		w.route(gateway.Route{Node: "n1", Epoch: 1, Session: 2})
		if _, err := w.g.Channels().Publish(t.Context(), "demo", "room", frame.Publish{Messages: []frame.Message{{Name: "wanted"}}}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		w.owner.set(func(o *owner) {
			for _, h := range o.heard {
				switch m := h.m.(type) {
				case *frame.Publish:
					if m.Messages[0].Name != "wanted" {
						t.Errorf("the owner was asked to publish %q", m.Messages[0].Name)
					}
				case *frame.List:
					t.Error("the owner was asked for a list")
				}
			}
		})
	})
}

// TestLongTextsStayHere: what no frame to another node has room for is cut or refused before an owner hears of it.
func TestLongTextsStayHere(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		long := strings.Repeat("x", frame.TextMax+1)
		serial := w.speak("room", "a", "b")[0]
		c := w.connect(format)
		defer c.close()
		if pm := c.reattach("room", serial+long); !pm.Flags.Has(wire.FlagResumed) {
			t.Errorf("got %+v, error %v; want what the serial stands for", pm, pm.Error)
		}
		c.hears("b")
		if pm := c.reattach("other", long); pm.Error == nil || pm.Error.Code != errcode.PositionExpired {
			t.Errorf("got %+v, error %v; want to be told that nothing is known of the serial", pm, pm.Error)
		}
		ctx := t.Context()
		for name, ask := range map[string]func() error{
			"publish": func() error {
				_, err := w.g.Channels().Publish(ctx, "demo", "room", frame.Publish{ID: long})
				return err
			},
			"after": func() error {
				_, err := w.g.Channels().History(ctx, "demo", "room", frame.History{After: long})
				return err
			},
			"until": func() error {
				_, err := w.g.Channels().History(ctx, "demo", "room", frame.History{Until: long})
				return err
			},
			"lookup": func() error {
				_, err := w.g.Channels().Lookup(ctx, "demo", "room", frame.Lookup{Serial: long})
				return err
			},
			"list": func() error { _, _, err := w.g.Channels().List(ctx, "demo", frame.Position{}, long, 10); return err },
			"presence": func() error {
				_, err := w.g.Channels().Presence(ctx, "demo", "room", frame.PresenceQuery{ClientID: long})
				return err
			},
		} {
			if err := ask(); err == nil || errcode.From(err).Code != errcode.BadParamValue || !strings.Contains(err.Error(), "65537 bytes, the limit is 65536") {
				t.Errorf("%s: got %v", name, err)
			}
		}
		w.owner.set(func(o *owner) {
			for _, h := range o.heard {
				if _, err := frame.DecodeToOwner(frame.AppendToOwner(nil, h.m)); err != nil {
					t.Errorf("another node cannot read a %T: %v", h.m, err)
				}
			}
		})
	})
}
