package recorder

import "context"

// Flusher passes requests to the two goroutines of a Recorder.
type Flusher struct{ sample, write chan chan<- error }

// Flush reports this node's usage immediately. If the node leads, it also takes a sample and commits everything, because no other node
// may be left to do so. Call it after the last client has gone.
func (f Flusher) Flush(ctx context.Context) error {
	for _, requests := range []chan chan<- error{f.sample, f.write} {
		done := make(chan error, 1)
		select {
		case requests <- done:
		case <-ctx.Done():
			return ctx.Err()
		}
		select {
		case err := <-done:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
