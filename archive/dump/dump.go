// Package dump writes what archives have to one file, and fills an archive from it.
//
// The file is msgpack in a gzip stream, whose end and checksum tell that nothing is missing.
package dump

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"innkeeper/archive"
)

// header begins each file. Another format gets another number.
const header = "innkeeper messages 1"

// item is a channel, or a publish of the channel before it. Its fields, and theirs, have their names in the file: later versions may add
// some.
type item struct {
	Channel *archive.Channel
	Keep    archive.Keep
	Sent    archive.Serial // archive.Usage.Sent
	Ahead   archive.Positions
	Entry   archive.Entry
}

// Counts is what a file has.
type Counts struct {
	Channels, Publishes int64
	Skipped             int64 // further publishes, which Load has left out
	Unowned             int64 // app IDs with publishes, whose app the restored partition log does not know
}

// Writer writes a file.
type Writer struct {
	Counts
	zip *gzip.Writer
	enc *msgpack.Encoder
}

// NewWriter begins a file.
func NewWriter(to io.Writer) (*Writer, error) {
	zip, err := gzip.NewWriterLevel(to, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	w := &Writer{zip: zip, enc: msgpack.NewEncoder(zip)}
	w.enc.SetOmitEmpty(true)
	return w, w.enc.EncodeString(header)
}

// Channel begins a channel.
func (w *Writer) Channel(c archive.Channel, keep archive.Keep, sent archive.Serial, ahead archive.Positions) error {
	w.Channels++
	return w.enc.Encode(&item{Channel: &c, Keep: keep, Sent: sent, Ahead: ahead})
}

// Publish adds a publish to the channel.
func (w *Writer) Publish(e archive.Entry) error {
	w.Publishes++
	return w.enc.Encode(&item{Entry: e})
}

// Close ends the file. Without it the file is refused.
func (w *Writer) Close() error { return w.zip.Close() }

// batchBytes is how much is written at a time.
const batchBytes = 1 << 20

// Load writes everything in a file to an archive, and returns when it is on disk. It leaves out the publishes that skip selects.
// skip may be nil.
func Load(from io.Reader, into *archive.Store, skip func(archive.Channel, archive.Entry) bool) (n Counts, err error) {
	zip, err := gzip.NewReader(bufio.NewReader(from))
	if err != nil {
		return n, fmt.Errorf("not a message backup: %w", err)
	}
	dec := msgpack.NewDecoder(zip)
	if text, err := dec.DecodeString(); err != nil || text != header {
		return n, fmt.Errorf("unsupported message backup format: the file begins with %.40q, not with %q", text, header)
	}
	var at archive.Channel
	var keep archive.Keep
	var sent archive.Serial
	var ahead archive.Positions
	var batch []archive.Entry
	bytes := 0
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		batch = append(batch, archive.Entry{At: sent, Sent: true})
		batch = append(batch, ahead.Entries()...)
		done := make(chan error, 1)
		for {
			err := into.Write(at, keep, batch, func(err error) { done <- err })
			if err == nil {
				break
			}
			if !errors.Is(err, archive.ErrBusy) {
				return err
			}
			time.Sleep(time.Millisecond)
		}
		batch, bytes = nil, 0
		return <-done
	}
	for {
		var next item
		switch err := dec.Decode(&next); {
		case errors.Is(err, io.EOF):
			return n, flush()
		case err != nil:
			return n, fmt.Errorf("the backup of messages is damaged or incomplete: %w", err)
		}
		if next.Channel != nil {
			if err := flush(); err != nil {
				return n, err
			}
			at, keep, sent, ahead = *next.Channel, next.Keep, next.Sent, next.Ahead
			n.Channels++
			continue
		}
		if skip != nil && skip(at, next.Entry) {
			n.Skipped++
			continue
		}
		batch = append(batch, next.Entry)
		n.Publishes++
		if bytes += len(next.Entry.Data); bytes >= batchBytes {
			if err := flush(); err != nil {
				return n, err
			}
		}
	}
}
