package host

import (
	"reflect"
	"strings"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/input"
)

// texts is what a result holds, in short.
func texts(r *frame.HistoryResult) string {
	var list []string
	for _, d := range r.Deliveries {
		list = append(list, string(d.Messages[0].Data))
	}
	return strings.Join(list, " ")
}

const historyBytes = 4 << 20 // what package history retains of one channel

// replicaWith returns a replica that has just received some publishes.
func replicaWith(settings channel.Settings, now channel.Moment, list ...*frame.Delivery) *channel.Replica {
	r := channel.NewReplica(&settings)
	r.Apply(&frame.CopyPart{Deliveries: list}, &settings, channel.Stamp{}, input.Time{Since: now.Since, UnixMs: now.UnixMs})
	return &r
}

// connectionGrace is how long the members of a lost connection remain.
const connectionGrace = 15 * time.Second

func counterOf(s channel.Stamp) uint16 {
	_, n := s.Parts()
	return n
}

var standSettings = channel.Settings{VacateDelay: 5 * time.Second, IdleClose: 60 * time.Second, OccupancyInterval: 2 * time.Second}

// field follows a path of unexported fields and indexes, so that a test can check what a part has freed.
func field(root any, path ...any) reflect.Value {
	v := reflect.ValueOf(root)
	for _, step := range path {
		if v = reflect.Indirect(v); !v.IsValid() {
			return reflect.ValueOf([]int(nil))
		}
		if i, ok := step.(int); ok {
			v = v.Index(i)
		} else {
			v = v.FieldByName(step.(string))
		}
	}
	return v
}
