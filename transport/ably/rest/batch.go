package rest

import (
	"net/http"
	"sync"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/errcode"
	"innkeeper/transport/web/standing"
)

const (
	// batchBodyBytes is the longest body of a batch publish.
	batchBodyBytes = 2 << 20
	// batchAtOnce is how many of a batch's publishes are under way at the same time.
	batchAtOnce = 16
)

// batch serves POST /messages: some messages for some channels, or several such. Each channel has its own outcome.
func (c *call) batch() *errcode.Error {
	id, err := c.identify(c.r, c.query)
	if err != nil {
		return err
	}
	body, err := c.publishBody(id.App, batchBodyBytes)
	if err != nil {
		return err
	}
	format, err := bodyFormat(c.r.Header.Get("Content-Type"), body)
	if err != nil {
		return err
	}
	specs, alone, err := wire.DecodeBatch(format, body)
	if err != nil {
		return err
	}
	if err := checkBatch(specs); err != nil {
		return err
	}
	results := c.publishBatch(id, specs)
	failed, published := false, false
	for _, list := range results {
		for i := range list {
			failed = failed || list[i].Error != nil
			published = published || list[i].Error == nil
		}
	}
	if cut := c.cutOff(); cut != nil && !published {
		return cut // as a whole, so that the client tries another node
	}
	switch {
	case c.version >= 3:
		c.reply(http.StatusCreated, wire.AppendBatch(nil, c.format, results, alone))
	case !failed:
		c.reply(http.StatusCreated, wire.AppendFlatBatch(nil, c.format, results))
	default:
		err := errcode.New(errcode.Batch)
		c.failWith(err, func(f wire.Format) []byte { return wire.AppendFailedBatch(nil, f, err, results) })
	}
	return nil
}

// cutOff returns the error for a whole batch if this node has lost its cluster. The gateway can refuse the batch's parts before the
// request's context ends.
func (c *call) cutOff() *errcode.Error {
	if err := standing.Ended(c.r.Context()); err != nil || c.cfg.Standing() != standing.CutOff {
		return err
	}
	return standing.CutOff.Current()
}

func checkBatch(specs []wire.BatchSpec) *errcode.Error {
	channels, mentions := map[string]bool{}, 0
	for i := range specs {
		if len(specs[i].Channels) == 0 {
			return errcode.Errorf(errcode.BadBody, "spec %d of the batch names no channels", i)
		}
		for _, name := range specs[i].Channels {
			channels[name] = true
		}
		mentions += len(specs[i].Channels)
	}
	switch {
	case len(specs) == 0:
		return errcode.Errorf(errcode.BadBody, "the batch is empty")
	case len(channels) > wire.BatchChannelsMax:
		return errcode.Errorf(errcode.TooManyChannels, "the batch names more than %d channels", wire.BatchChannelsMax)
	case mentions > wire.BatchMentionsMax:
		return errcode.Errorf(errcode.TooManyChannels, "the batch has more than %d channel entries, counting repeated ones", wire.BatchMentionsMax)
	}
	return nil
}

// publishBatch publishes everything that can be. Specs follow each other, so that two for one channel keep their order.
func (c *call) publishBatch(id auth.Identity, specs []wire.BatchSpec) [][]wire.BatchResult {
	results := make([][]wire.BatchResult, len(specs))
	for i := range specs {
		spec := &specs[i]
		results[i] = make([]wire.BatchResult, len(spec.Channels))
		slots := make(chan struct{}, batchAtOnce)
		var all sync.WaitGroup
		for n, given := range spec.Channels {
			slots <- struct{}{}
			all.Go(func() {
				results[i][n] = c.publishOne(id, given, spec)
				<-slots
			})
		}
		all.Wait()
	}
	return results
}

func (c *call) publishOne(id auth.Identity, given string, spec *wire.BatchSpec) wire.BatchResult {
	r := wire.BatchResult{Channel: given}
	name, err := channelname.Parse(given)
	if err == nil {
		err = mayBePublishedOn(name)
	}
	if err == nil {
		p, bad := c.readPublish(id, name, spec.Messages, spec.TooMany)
		if err = bad; err == nil {
			r.MessageID, r.Messages = p.ID, len(p.Messages)
			r.ChannelSerial, err = c.put(id, name, p)
		}
	}
	r.Error = err
	return r
}
