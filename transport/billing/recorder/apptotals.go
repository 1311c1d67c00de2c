package recorder

import "innkeeper/transport/billing/meter"

// AppTotals breaks Totals down by app.
func (r *Recorder) AppTotals() (open map[string]meter.Now, flows map[meter.AppOfBoot]meter.Flow) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.board.Apps(), r.board.AppFlows()
}
