package sim

import (
	"bytes"
	"io"
)

// levelLowered is what a node logs when it applies a lower feature level than it had.
const levelLowered = "feature level was lowered"

// levelCheck passes a node's log on, and reports a violation if the feature level falls. Polling the status would miss that, because nodes keep
// the higher level.
type levelCheck struct {
	sim *Sim
	log io.Writer
}

func (c levelCheck) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(levelLowered)) {
		c.sim.violate("level", "%s", bytes.TrimSpace(line))
	}
	return c.log.Write(line)
}
