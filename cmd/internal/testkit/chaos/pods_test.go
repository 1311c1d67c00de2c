package main

import (
	"reflect"
	"slices"
	"testing"
	"time"
)

func TestDrawPods(t *testing.T) {
	kinds, steps := map[[2]bool]int{}, map[podStep]int{}
	for seed := range uint64(20) {
		p := drawPods(seed + 1)
		if !reflect.DeepEqual(p, drawPods(seed+1)) {
			t.Errorf("seed %d draws another plan the second time", p.seed)
		}
		kinds[[2]bool{p.parallel, p.volumes}]++
		for _, s := range p.steps {
			steps[s]++
		}
		if !p.volumes && p.losesAll() {
			t.Errorf("%v: %v loses all disks", p, p.steps)
		}
	}
	if want := map[[2]bool]int{{false, false}: 5, {false, true}: 5, {true, false}: 5, {true, true}: 5}; !reflect.DeepEqual(kinds, want) {
		t.Errorf("kinds of StatefulSets: %v", kinds)
	}
	for _, s := range append([]podStep{"1", "3", "5"}, podSteps...) {
		if steps[s] == 0 {
			t.Errorf("20 rounds never do %s", s)
		}
	}
}

func TestSetPods(t *testing.T) {
	for _, c := range []struct {
		policy, disks, steps string
		want                 []podStep // nil: refused
	}{
		{"parallel", "kept", "5, 3,update", []podStep{"5", "3", podUpdate}},
		{"ordered", "empty", "drain", []podStep{podDrain}},
		{"", "empty", "start 1,3,update", []podStep{"3", podUpdate}},
		{"", "empty", "start 1,update", nil},
		{"", "", "3,start 1", nil},
		{"", "empty", "replace", nil},
		{"", "empty", "1,update", nil},
		{"", "empty", "1,3,update", []podStep{"1", "3", podUpdate}},
		{"", "kept", "0", nil},
		{"", "kept", "start", nil},
		{"Parallel", "", "", nil},
		{"", "lost", "", nil},
	} {
		p := drawPods(1)
		if err := p.set(c.policy, c.disks, c.steps); (err == nil) != (c.want != nil) || err == nil && !slices.Equal(p.steps, c.want) {
			t.Errorf("%+v: %v, %v", c, p.steps, err)
		}
	}
	p := podPlan{volumes: true, steps: []podStep{podUpdate, podReplace}}
	if err := p.set("", "empty", ""); err != nil || !slices.Equal(p.steps, []podStep{podUpdate}) {
		t.Errorf("a plan for empty disks: %v, %v", p.steps, err)
	}
}

func TestPodTable(t *testing.T) {
	got := podTable([]podResult{{step: "5", ready: 2 * time.Second, pause: time.Second}, {step: podUpdate, ready: time.Second, violations: 1}, {step: "5", ready: 3 * time.Second, violations: 2}})
	want := `| step | times | ready after, p50 | longest | longest pause of a client | violations |
| --- | --- | --- | --- | --- | --- |
| 5 | 2 | 3s | 3s | 1s | 2 |
| update | 1 | 1s | 1s | under 300ms | 1 |
`
	if got != want {
		t.Errorf("got\n%s", got)
	}
}
