package gateway

// SetPassive changes whether the connection is passive, for dialects that check credentials themselves. It applies to existing
// attachments too, so the client can become the first or the last subscriber of a channel.
func (c *Conn) SetPassive(passive bool) {
	if id := c.Identity(); id != nil && id.Passive != passive {
		next := *id
		next.Passive = passive
		c.SetIdentity(next)
	}
}
