package client

import "innkeeper/transport/ws"

// decompressedLimitFactor is Centrifugo's default for decompressed_message_size_limit, as a multiple of message_size_limit.
const decompressedLimitFactor = 10

// Compression implements gateway.CompressingDialect. The gateway calls it only for WebSocket connections.
func (o *opening) Compression() ws.Compression {
	s := o.websocket
	limit := s.DecompressedMessageSizeLimit
	if limit == 0 {
		limit = decompressedLimitFactor * o.messageLimit
	}
	return ws.Compression{Enabled: s.Compression, Level: s.CompressionLevel, MinSize: s.CompressionMinSize, MaxDecompressed: messageLimit(limit)}
}
