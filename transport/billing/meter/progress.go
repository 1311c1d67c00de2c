package meter

import "context"

type progressKey struct{}

// WithProgress returns a context with which Archive.Sums and ReadDocuments report the fraction of their work that is done.
func WithProgress(ctx context.Context, report func(fraction float64)) context.Context {
	return context.WithValue(ctx, progressKey{}, report)
}

// countProgress returns the function to call before each block of a span, or nil. All spans of a period have the same weight.
func countProgress(ctx context.Context, span, spans, blocks int) func() {
	report, ok := ctx.Value(progressKey{}).(func(float64))
	if !ok {
		return nil
	}
	done := span * blocks
	return func() {
		report(float64(done) / float64(spans*blocks))
		done++
	}
}
