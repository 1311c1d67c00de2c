package channel

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Stamp is a position in a channel.
type Stamp = serial.Stamp

// StampOf is serial.At.
func StampOf(unixMs int64, counter uint16) Stamp { return serial.At(unixMs, counter) }

// SerialPosition is frame.SerialPosition.
func SerialPosition(text string) string { return frame.SerialPosition(text) }
