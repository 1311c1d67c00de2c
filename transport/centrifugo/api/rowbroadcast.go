package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"innkeeper/channel/frame"
)

// broadcastStride bounds the attempts that follow a temporary error.
const broadcastStride = 8 * concurrency

// rowBroadcast is a broadcast from an outbox. It remembers the channels that are done. Otherwise a broadcast above the burst of a rate
// limit would never complete.
type rowBroadcast struct {
	key     string
	request broadcastRequest
	data    []byte
	broadcastProgress

	refusal error // the first permanent error
	refused int   // the index of its channel
}

// broadcastProgress has indexes of channels. Those before Next are done, unless they are in Waiting.
type broadcastProgress struct {
	Next    int   `json:"next"`
	Waiting []int `json:"waiting"`
}

func (c *Command) parseBroadcast(key string, payload []byte) (_ attempt, err error) {
	b := &rowBroadcast{key: key}
	if err := json.Unmarshal(payload, &b.request); err != nil {
		return nil, fmt.Errorf("invalid payload: %w", err)
	}
	if b.data, err = decodeBytes(b.request.Data, b.request.B64Data); err != nil || len(b.request.Channels) == 0 {
		return nil, errors.New("a broadcast needs channels, and data or valid b64data")
	}
	c.broadcast = b
	return b.attempt, nil
}

func (b *rowBroadcast) attempt(ctx context.Context, a *App) (retry bool, err error) {
	for {
		for ; len(b.Waiting) < broadcastStride && b.Next < len(b.request.Channels); b.Next++ {
			b.Waiting = append(b.Waiting, b.Next)
		}
		if len(b.Waiting) == 0 {
			return false, b.refusal
		}
		attempted := b.Waiting
		channels, errs := make([]string, len(attempted)), make([]error, len(attempted))
		for i, index := range attempted {
			channels[i] = b.request.Channels[index]
		}
		scope{App: a, forJSON: true}.publishEach(ctx, channels, b.data, func(i int) publishOptions {
			options := b.request.publishOptions
			options.messageID = b.key + "." + strconv.Itoa(attempted[i])
			return options
		}, func(i int, _ frame.Published, err error) { errs[i] = onChannel(channels[i], err) })
		var temporary error
		b.Waiting = nil
		for i, err := range errs {
			if isTemporary(err) {
				b.Waiting, temporary = append(b.Waiting, attempted[i]), err
			} else if err != nil && b.refusal == nil {
				b.refusal, b.refused = err, attempted[i]
			}
		}
		if temporary != nil {
			return true, temporary
		}
	}
}

// Progress describes what an unfinished broadcast has done. It is empty for other commands.
func (c *Command) Progress() string {
	b := c.broadcast
	if b == nil || b.Next == len(b.Waiting) {
		return ""
	}
	p := b.broadcastProgress
	if b.refusal != nil { // The node that finishes the broadcast repeats this channel, and reports its error.
		p.Waiting = slices.Sorted(slices.Values(append(slices.Clip(p.Waiting), b.refused)))
	}
	text, _ := json.Marshal(p) // cannot fail
	return string(text)
}

// Resume continues from the Progress of another command for the same row. It ignores progress that does not fit the row.
func (c *Command) Resume(progress string) {
	var p broadcastProgress
	if c.broadcast == nil || json.Unmarshal([]byte(progress), &p) != nil || p.Next < 0 || p.Next > len(c.broadcast.request.Channels) ||
		slices.ContainsFunc(p.Waiting, func(i int) bool { return i < 0 || i >= p.Next }) {
		return
	}
	c.broadcast.broadcastProgress = p
}
