package api

import (
	"io"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/transport/control"
)

// measureApp also answers for a former app that still has data.
func (s removalOps) measureApp(r *control.Request) (any, error) {
	id := r.Path("app")
	if config.CheckID(id) != "" { // the stores select by prefix, which is exact only for valid IDs
		return nil, control.NotFound("app", id)
	}
	sizes, err := s.c.Tenancy.Measure(r.Context(), id)
	app, _, _ := s.c.Sources(id)
	if err == nil && app.File == nil && !slices.ContainsFunc(sizes, func(size tenancy.Size) bool { return size.Items > 0 }) {
		err = control.NotFound("app", id)
	}
	return sizes, err
}

func (s removalOps) exportApp(r *control.Request) (any, error) {
	// This finds an unknown app or an unavailable store before the response has begun.
	if _, err := s.measureApp(r); err != nil {
		return nil, err
	}
	id := r.Path("app")
	return control.Download{Name: id + ".jsonl", ContentType: "application/jsonl", Stream: func(w io.Writer) error {
		return s.c.Tenancy.Export(r.Context(), id, w)
	}}, nil
}
