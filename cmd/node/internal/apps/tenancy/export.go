package tenancy

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"innkeeper/transport/control"
)

// Item is one row, publish or event of an app.
type Item struct {
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

// Size is how much of one kind of state an app owns.
type Size struct {
	Kind  string `json:"kind"`
	Items int64  `json:"items"`
	Bytes int64  `json:"bytes"`
}

// Measure returns the size of an app's part of each store.
func (s *Service) Measure(ctx context.Context, app string) (sizes []Size, err error) {
	err = s.walk(ctx, app, func(store Store) (err error) {
		size := Size{Kind: store.Name}
		if store.Measure != nil {
			size.Items, size.Bytes, err = store.Measure(ctx, app)
		} else {
			err = store.Read(ctx, app, func(item Item) error {
				size.Items, size.Bytes = size.Items+1, size.Bytes+int64(len(item.Key)+len(item.Value))
				return nil
			})
		}
		sizes = append(sizes, size)
		return err
	})
	return sizes, err
}

// Export writes an app's items as JSON Lines. It reads the stores one after the other, so the result is not a snapshot of one moment.
func (s *Service) Export(ctx context.Context, app string, w io.Writer) error {
	lines := json.NewEncoder(w)
	lines.SetEscapeHTML(false)
	return s.walk(ctx, app, func(store Store) error {
		return store.Read(ctx, app, func(item Item) error {
			return lines.Encode(struct {
				Kind string `json:"kind"`
				Item
			}{store.Name, item})
		})
	})
}

// walk visits each store. It fails if the app is removed meanwhile, because the visits may then have missed data, or have seen that of the
// next incarnation.
func (s *Service) walk(ctx context.Context, app string, visit func(Store) error) error {
	before, err := s.incarnation(ctx, app)
	if err != nil {
		return err
	}
	for _, store := range s.cfg.Stores {
		if err := visit(store); err != nil {
			return control.Conflict("cannot read the %s of app %q: %v", store.Name, app, err)
		}
	}
	after, err := s.incarnation(ctx, app)
	if err == nil && after != before {
		err = control.Conflict("app %q was deleted while its data was read", app)
	}
	return err
}

// incarnation returns the number of the app that has an ID, unless it is being removed.
func (s *Service) incarnation(ctx context.Context, app string) (int, error) {
	if err := s.cfg.Log.ReadIndex(ctx); err != nil {
		return 0, err
	}
	r, err := s.read(app)
	if err != nil {
		return 0, fmt.Errorf("the record of app %q: %w", app, err)
	}
	if r.State == Removing {
		return 0, control.Conflict("%s", r.Refusal(app, r.Account))
	}
	return r.Incarnation(), nil
}
