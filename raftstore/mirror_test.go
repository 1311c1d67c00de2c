package raftstore

import (
	"context"
	"net"
	"reflect"
	"testing"

	"innkeeper/cluster/ring"
	"innkeeper/raftstore/internal/fsm"
)

func TestMirrorIgnoresAnOlderSource(t *testing.T) {
	source := fsm.New()
	apply := func(cmd []byte) {
		_, _, err := source.Apply(cmd)
		must(t, err)
		source.SetIndex(source.Index() + 1)
	}
	answer := func(value string, l fsm.Leadership) []byte {
		apply(fsm.EncodeTableChange(fsm.TableChange{Put: Put{Table: "t", Key: "k", Value: []byte(value)}}))
		return source.AnswerMirror(fsm.MirrorRequest{}, l, func(string) bool { return true }).Encode()
	}
	apply(fsm.EncodeInit("c", 2))
	older := answer("old", fsm.Leadership{Term: 1, Leader: "z"})
	apply(fsm.EncodeRepartition(Repartition{IfVersion: 1, Slots: []Placement{{Owner: "a"}}}))
	newer := answer("v", fsm.Leadership{Term: 2, Leader: "a"})

	s := openMirror(t)
	for _, page := range [][]byte{newer, older} {
		must(t, s.Mirroring().Update(t.Context(), false, func(context.Context, []byte) ([]byte, error) { return page, nil }))
	}
	row, _ := s.Tables().Row("t", "k")
	want := ring.Table{Version: 2, Slots: []ring.Slot{{Owner: "a", Epoch: 1}}, Began: 1, Before: []uint64{0, 0}}
	if v := s.View(); v.Index != 4 || !reflect.DeepEqual(v.Table, want) || s.Leader() != "a" || s.Term() != 2 || string(row.Value) != "v" {
		t.Errorf("view %+v, leader %s in term %d, row %q", v, s.Leader(), s.Term(), row.Value)
	}
}

func openMirror(t *testing.T) *Store {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(Config{Disk: NewMemDisk(), Mirror: true, Listener: listener, Dial: func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}
