package runner

import (
	"testing"
	"testing/synctest"

	"innkeeper/transport/dispatch"
)

func TestOnlyRulesThatHaveRunAreVisited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, group := New(Config{Defaults: dispatch.Defaults{Lanes: 1, Batch: 1}}), NewGroup()
		defer group.Close()
		for _, app := range []string{"idle", "healthy", "failing"} {
			_, workers, err := r.Replace(app, []dispatch.Rule{{App: app, ID: "state", URL: "http://backend.test/"}})
			if err != nil {
				t.Fatal(err)
			}
			workers[0].Start(group, nil, func(*Session) (idle bool) { return true })
		}
		expect := func(when string, wantVisits, wantFound int) {
			t.Helper()
			synctest.Wait()
			visits := 0
			found := r.Select(dispatch.Selection{Unsettled: true}, func(w *Worker) (dispatch.RuleStatus, bool) {
				visits++
				return w.Status(Progress{Failing: w.Rule.App == "failing"}), true
			})
			if visits != wantVisits || len(found) != wantFound {
				t.Errorf("%s: %d visits found %+v", when, visits, found)
			}
		}
		r.Worker("healthy", "state").Wake()
		r.Worker("failing", "state").Wake()
		expect("after a run", 2, 1)
		expect("while both are suspended", 1, 1)
		r.Worker("healthy", "state").Wake()
		expect("after another run", 2, 1)
		r.Replace("failing", nil)
		expect("after the failing rule was removed", 0, 0)
	})
}
