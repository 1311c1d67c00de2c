package runner

import (
	"cmp"
	"slices"

	"innkeeper/transport/dispatch"
)

// Select returns the status of some rules. status describes one worker, or returns false to omit it.
func (r *Runtime) Select(sel dispatch.Selection, status func(*Worker) (dispatch.RuleStatus, bool)) (list []dispatch.RuleStatus) {
	var workers []*Worker
	switch {
	case sel.All:
		workers = r.All()
	case sel.Unsettled:
		return r.unsettled(status)
	default:
		for _, app := range sel.Apps {
			workers = append(workers, r.Workers(app)...)
		}
	}
	for _, w := range workers {
		if s, ok := status(w); ok {
			list = append(list, s)
		}
	}
	return list
}

// unsettled visits only the workers that have been woken. The state of a rule changes only while its worker runs, so a suspended worker
// that is settled needs no further visit until it is woken again.
func (r *Runtime) unsettled(status func(*Worker) (dispatch.RuleStatus, bool)) (list []dispatch.RuleStatus) {
	for key := range r.woken.Range {
		w := key.(*Worker)
		run := w.finishedRun()
		if s, ok := status(w); ok && !s.Settled() {
			list = append(list, s)
		} else if run != nil {
			w.settle(run)
		}
	}
	slices.SortFunc(list, func(a, b dispatch.RuleStatus) int {
		return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Rule, b.Rule))
	})
	return list
}

// finishedRun identifies the latest run of a suspended worker. It returns nil while the worker runs.
func (w *Worker) finishedRun() chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running {
		return nil
	}
	return w.done
}

// settle removes the worker from Runtime.woken, unless it has been woken since a run.
func (w *Worker) settle(run chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.done == run {
		w.runtime.woken.Delete(w)
	}
}
