package main

import (
	"errors"
	"time"
)

// footprint is the CPU time that some nodes have used together, and their resident memory.
type footprint struct {
	cpu    time.Duration
	memory int64
}

// footprints are those of the core nodes and of the gateway nodes at one time.
type footprints struct {
	at         time.Time
	core, edge footprint
}

func measureFootprints(core, edge []*proc) (f footprints, err error) {
	sum := func(procs []*proc) (total footprint) {
		for _, p := range procs {
			cpu, cpuErr := p.Process().CPU()
			memory, memoryErr := p.Process().Memory()
			total, err = footprint{total.cpu + cpu, total.memory + memory}, errors.Join(err, cpuErr, memoryErr)
		}
		return total
	}
	f = footprints{time.Now(), sum(core), sum(edge)}
	return f, err
}

// cpuSince returns the CPU seconds that both groups have used since an earlier measurement, divided by n.
func (f footprints) cpuSince(earlier footprints, n float64) (core, edge float64) {
	return (f.core.cpu - earlier.core.cpu).Seconds() / n, (f.edge.cpu - earlier.edge.cpu).Seconds() / n
}
