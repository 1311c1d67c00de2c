package routing

import (
	"bytes"
	"slices"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/cluster/protocol"
)

// TestOlderNodesGetNoTraces checks that a node of the first release receives the same bytes as before traces existed.
func TestOlderNodesGetNoTraces(t *testing.T) {
	publish := frame.Publish{App: "demo", Name: "chat:a", ID: "x", Messages: []frame.Message{{Name: "hello"}}}
	head := envelope{part: 3, epoch: 4, boot: 5}.append(nil)
	plain := frame.AppendToOwner(slices.Clone(head), &publish)
	publish.Trace = &frame.Trace{ID: [16]byte{1}, Span: [8]byte{2}}
	got, ok := withoutTraces(frame.AppendToOwner(slices.Clone(head), &publish), protocol.Level1)
	if !ok || !bytes.Equal(got, plain) {
		t.Errorf("%v, %x, want %x", ok, got, plain)
	}
	if _, ok := withoutTraces(frame.AppendToHost(slices.Clone(head), &frame.CopyResume{}), protocol.Level1); ok {
		t.Error("a frame is sent that an older node does not support")
	}
}
