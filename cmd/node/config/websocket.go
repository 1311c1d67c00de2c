package config

// WebSocket configures client connections over WebSocket, in all dialects.
type WebSocket struct {
	Compression        bool `koanf:"compression" help:"Use permessage-deflate with clients that offer it."`
	CompressionLevel   int  `koanf:"compression_level" help:"Compression level, from 1 (fastest) to 9 (smallest)."`
	CompressionMinSize int  `koanf:"compression_min_size" help:"Size in bytes below which a WebSocket message is sent uncompressed."`
}

func (c checker) websocket() {
	w := &c.cfg.WebSocket
	if w.Compression && (w.CompressionLevel < 1 || w.CompressionLevel > 9) {
		c.bad("websocket.compression_level", "%d is out of range; it must be from 1 to 9", w.CompressionLevel)
	}
	if w.CompressionMinSize < 0 {
		c.bad("websocket.compression_min_size", "%d is negative; give a number of bytes, such as 256", w.CompressionMinSize)
	}
}
