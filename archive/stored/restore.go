package stored

import (
	"errors"
	"io"
	"time"

	"innkeeper/archive"
	"innkeeper/archive/dump"
	"innkeeper/channel"
	"innkeeper/channel/history"
)

// restoredMark has the newest serial of a restored backup.
const restoredMark = "restored"

// floorLimit is how far ahead of the clock Floor can be. Serials decide when messages expire, so a clock that was once far ahead must not
// move all of them.
const floorLimit = 24 * time.Hour

// Restore fills the directory of a node that was never started with the messages of a backup. labels are those of the partition log that
// is restored with them. It skips the publishes of later incarnations, which the app in that log must not read.
func Restore(from io.Reader, dir string, labels Labels) (n dump.Counts, err error) {
	s, err := archive.Open(archive.Options{Dir: dir, Now: func() int64 { return timeUnknownMs }})
	if err != nil {
		return n, err
	}
	var newest archive.Serial
	n, err = dump.Load(from, s, func(c archive.Channel, e archive.Entry) bool {
		newest = later(newest, e.At)
		return history.IncarnationOf(e.Data) > labels[c.App]
	})
	if err == nil {
		err = s.SetMark(restoredMark, appendSerial(nil, newest), nil) // Close writes it
	}
	return n, errors.Join(err, s.Close())
}

// Floor returns a stamp after all restored messages, or zero. A new replica fetches only what precedes the owner's current stamp, and the
// first node of a restored cluster has no other clock to correct its own.
func (m *Messages) Floor() channel.Stamp {
	s := m.store.Load()
	if s == nil {
		return channel.Stamp{}
	}
	mark, _ := s.Mark(restoredMark) // a closed archive has none
	if len(mark) != serialBytes || readSerial(mark).Ms > m.Clock.Now().Add(floorLimit).UnixMilli() {
		return channel.Stamp{}
	}
	return channel.StampOf(readSerial(mark).Ms+1, 0)
}
