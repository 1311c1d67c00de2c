package channel

import "innkeeper/channel/frame"

// Erasures knows which questions have recently been erased.
type Erasures interface {
	// Erased reports whether an erasure has selected the question with an origin. It must not block.
	Erased(app, name string, origin frame.Origin) bool
}

// withoutErasedReply reduces a job's write to its position if its question was erased after the worker had received it.
func (x *stepper) withoutErasedReply(p *frame.Publish) *frame.Publish {
	if p.Receipt == nil || p.Receipt.Origin == "" || !x.now.Erasures.Erased(x.s.App(), x.s.name, p.Receipt.Origin) {
		return p
	}
	bare := *p
	bare.Messages, bare.Receipt = nil, p.Receipt.WithoutOrigin()
	return &bare
}
