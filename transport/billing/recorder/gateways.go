package recorder

import "context"

func (c *Config) isGateway(node string) bool { return c.IsGateway != nil && c.IsGateway(node) }

// awaitGateways commits which gateway nodes have yet to deliver their last reports. Only the writing goroutine calls it.
func (f *Flusher) awaitGateways(t *term) error {
	r := f.r
	members := map[string]string{}
	for _, m := range r.c.Cluster.Members() {
		if r.c.isGateway(m.Node) {
			members[m.Node] = m.Boot
		}
	}
	next := t.watermark
	r.mu.Lock()
	next.Gateways = next.Gateways.Next(next.Tick(), members, r.board.Finished)
	r.mu.Unlock()
	if next.Gateways.Equal(t.watermark.Gateways) {
		return nil
	}
	return t.writeWatermark(next)
}

// leaveAsGateway sends all that a stopping gateway node knows to the core nodes. kind is the request for its own report.
func (f *Flusher) leaveAsGateway(ctx context.Context, kind string) {
	c, own := &f.r.c, f.ownReport()
	delivered := c.sendToCoreNodes(ctx, own.Append([]byte(kind))) || own.TrafficMs == 0
	if request, pending := f.saved.adoptRequest(); pending {
		adopted := c.sendToCoreNodes(ctx, request)
		delivered = delivered && adopted
	}
	if !delivered {
		c.Logger.Warn("no core node has confirmed the last usage of this gateway node; what it counted after it lost contact is not billed")
	}
}

// adoptRequest returns the request with which a gateway node passes on the reports of its previous boots, and whether it has any.
func (s *savedReports) adoptRequest() (request []byte, pending bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]byte(requestAdopt), encodeSaved(s.clusterID, s.loaded)...), len(s.loaded) > 0
}

// handOver passes the reports of a gateway node to the core nodes, because only they have the baselines and attributions.
func (s *savedReports) handOver(ctx context.Context) error {
	request, _ := s.adoptRequest()
	if _, err := s.r.c.Ask(ctx, s.r.c.Cluster.Leader(), request); err != nil {
		return err
	}
	s.r.c.sendToCoreNodes(ctx, request) // the leader may crash before it commits them
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loaded = nil
	return s.store(nil)
}
