package pull

import (
	"testing"

	"innkeeper/channel/event"
)

func (s *fakeSource) Timelines() event.Timelines {
	return event.Timelines{{ID: "t1", Last: 1}, {ID: "t2", Last: event.OpenEnd}}
}

func TestLostPositionsAreRefused(t *testing.T) {
	s := newFakeSource()
	s.toggle("demo", "a")
	s.toggle("demo", "b")
	h := handler(s)
	for _, query := range []string{"after=2", "timeline=t1&after=1", "timeline=t2&after=0", "timeline=t2&after=2"} {
		if got := get[struct{ Timeline string }](t, h.Events, query, 200); got.Timeline != "t2" || s.indexed != 0 {
			t.Errorf("%s: the timeline is %q, after %d requests to the leader", query, got.Timeline, s.indexed)
		}
	}
	for i, query := range []string{"timeline=t1&after=2", "timeline=t2&after=3", "timeline=lost&after=1"} {
		if got := get[errorBody](t, h.Events, query, 400); got.Error.Code != 40011 || s.indexed != i+1 {
			t.Errorf("%s: got %+v, after %d requests to the leader", query, got, s.indexed)
		}
	}
	cursor := get[occupiedAnswer](t, h.Occupied, "limit=1", 200).Next
	get[occupiedAnswer](t, h.Occupied, "timeline=t2&cursor="+cursor, 200)
	get[errorBody](t, h.Occupied, "timeline=t1&cursor="+cursor, 400)
	get[errorBody](t, h.Occupied, "rule=missing", 400)
}
