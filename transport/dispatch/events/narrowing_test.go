package events

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

func TestANarrowedRuleEndsWhatItHasBegun(t *testing.T) {
	for _, source := range []string{dispatch.SourceChannelState, dispatch.SourceChannelLifecycle, dispatch.SourceChannelMembers} {
		for _, restart := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				w := newStateWorld(t, func(r *dispatch.Rule) { r.Source, r.Channels = source, regexp.MustCompile("^(a|b|c)$") })
				narrow := func(pattern string) {
					rest(time.Second)
					w.rule.Channels = regexp.MustCompile(pattern)
					if restart {
						w.elect()
					} else {
						w.replace(w.rule)
					}
				}
				kinds := dispatch.KindsOf(source)
				begin := func(channel string) uint64 { return w.log.add(dispatch.Event{Channel: channel, Kind: kinds[0]}) }
				end := func(channel string, began uint64) uint64 {
					return w.log.add(dispatch.Event{Channel: channel, Kind: kinds[1], Ends: began})
				}
				a, b, never := begin("a"), begin("b"), begin("never")
				narrow("^(b|c)$")
				narrow("^c$")
				w.elect()
				want := []uint64{a, b, end("a", a), end("b", b)}
				end("never", never)
				end("a", begin("a"))
				rest(afterAllRounds)
				if got := slices.Sorted(slices.Values(w.seqs())); !slices.Equal(got, want) {
					t.Errorf("%s, restart=%t: the target has received %v, want %v", source, restart, got, want)
				}
			})
		}
	}
}

func TestANewRuleHasNoFormerFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStateWorld(t)
		began := w.log.occupy("a")
		rest(time.Second)
		w.replace()
		if _, left := w.store.Row(FiltersTable, w.rule.Cursor()); left {
			t.Error("a deleted rule has left its filter")
		}
		w.rule.Channels = regexp.MustCompile("^b$")
		w.replace(w.rule)
		w.log.add(dispatch.Event{Channel: "a", Kind: dispatch.Vacated, Ends: began})
		rest(time.Second)
		if got := w.seqs(); !slices.Equal(got, []uint64{began}) {
			t.Errorf("the target has received %v", got)
		}
	})
}

func TestFormerFiltersAreBounded(t *testing.T) {
	var f filters
	for i := range uint64(100) {
		f = f.change(filter{Channels: fmt.Sprint(i)}, i)
	}
	if newest := f.Former[len(f.Former)-1]; len(f.Former) != formerFiltersMax || newest.Channels != "98" || newest.Until != 99 {
		t.Errorf("the former filters are %+v", f.Former)
	}
}
