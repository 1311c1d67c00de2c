package frame

import (
	"bytes"
	"reflect"
	"testing"
)

func sampleTrace(n byte) *Trace {
	t := &Trace{}
	for i := range t.ID {
		t.ID[i] = n + byte(i)
	}
	copy(t.Span[:], t.ID[4:])
	return t
}

// TestTracesTravel: a trace comes back from a frame, and the same frame without it has no header.
func TestTracesTravel(t *testing.T) {
	publish := func(trace *Trace) *Publish {
		return &Publish{App: "demo", Name: "chat:a", Req: 1, ID: "x", Messages: sampleMessages(), Trace: trace}
	}
	edit := func(trace *Trace) *Publish {
		p := publish(trace)
		p.Ephemeral = true
		return p
	}
	delivery := func(trace *Trace) *Delivery {
		return &Delivery{App: "demo", Name: "chat:a", Serial: "1", Messages: sampleMessages(), Trace: trace}
	}
	part := func(first, last *Trace) *CopyPart {
		return &CopyPart{Stream: 1, App: "demo", Name: "chat:a", Deliveries: []*Delivery{delivery(first), delivery(nil), delivery(last)}}
	}
	registered := &Registered{App: "demo", Name: "chat:a", Version: 7}
	for name, c := range map[string]struct {
		traced, plain []byte
		decode        func([]byte) (any, error)
		want, without any
	}{
		"publish": {
			AppendToOwner(nil, publish(sampleTrace(1))), AppendToOwner(nil, publish(nil)),
			func(b []byte) (any, error) { return DecodeToOwner(b) }, publish(sampleTrace(1)), publish(nil),
		},
		"ephemeral publish": {
			AppendToOwner(nil, edit(sampleTrace(1))), AppendToOwner(nil, edit(nil)),
			func(b []byte) (any, error) { return DecodeToOwner(b) }, edit(sampleTrace(1)), edit(nil),
		},
		"delivery": {
			AppendToGateway(nil, delivery(sampleTrace(1))), AppendToGateway(nil, delivery(nil)),
			func(b []byte) (any, error) { return DecodeToGateway(b) }, delivery(sampleTrace(1)), delivery(nil),
		},
		"registered": {
			AppendToGateway(nil, &Caused{registered, *sampleTrace(1)}), AppendToGateway(nil, registered),
			func(b []byte) (any, error) { return DecodeToGateway(b) }, &Caused{registered, *sampleTrace(1)}, registered,
		},
		"copies": {
			AppendToHost(nil, part(sampleTrace(1), sampleTrace(9))), AppendToHost(nil, part(nil, nil)),
			func(b []byte) (any, error) { return DecodeToHost(b) }, part(sampleTrace(1), sampleTrace(9)), part(nil, nil),
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := c.decode(c.traced); err != nil || !reflect.DeepEqual(got, c.want) {
				t.Errorf("read %+v, %v, want %+v", got, err, c.want)
			}
			if got, err := c.decode(c.plain); err != nil || !reflect.DeepEqual(got, c.without) {
				t.Errorf("without a trace: read %+v, %v, want %+v", got, err, c.without)
			}
			if plain := untraced(c.traced); !bytes.Equal(plain, c.plain) {
				t.Errorf("untraced is %x, want %x", plain, c.plain)
			}
			for n := range len(c.traced) {
				if m, err := c.decode(c.traced[:n]); err == nil {
					t.Fatalf("the first %d bytes of %d are read as %+v", n, len(c.traced), m)
				}
			}
		})
	}
}

// TestOldCopiesHaveNoTraces: what a replica is sent to catch up was traced when it was new.
func TestOldCopiesHaveNoTraces(t *testing.T) {
	old := &CopyPart{Old: true, Deliveries: []*Delivery{{Serial: "1", Trace: sampleTrace(1)}}}
	if b := AppendToHost(nil, old); b[0] == frameTraced {
		t.Errorf("the frame begins with %#x", b[0])
	}
}

// TestTracesWithoutAPlace are refused: they have frames that no node sends.
func TestTracesWithoutAPlace(t *testing.T) {
	one := AppendToOwner(nil, &Publish{Trace: sampleTrace(1)})
	prefix := one[:len(one)-len(untraced(one))]
	second := bytes.Clone(prefix)
	second[2] = 1 // its index
	for name, b := range map[string][]byte{
		"of a question":     append(bytes.Clone(prefix), AppendToOwner(nil, &Query{Req: 1})...),
		"of a second place": append(second, untraced(one)...),
		"twice":             append(bytes.Clone(prefix), one...),
	} {
		if m, err := DecodeToOwner(b); err == nil || m != nil {
			t.Errorf("%s: read %+v, %v", name, m, err)
		}
	}
}
