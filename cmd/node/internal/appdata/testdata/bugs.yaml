# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a new app inherits the messages of a deleted one
  file: remove.go
  old: 'rm.stored.Purge(ctx, r.App, r.Incarnation, r.EndMs, r.Fence)'
  new: 'uint64(0), error(nil)'
  run: TestAccess
  want: G14
  says: data of another incarnation
- name: a new app inherits the state events of a deleted one
  file: remove.go
  old: 'return rm.store.Events().Erase(ctx, r.App, last)'
  new: '_ = last; return nil'
  run: TestAccess
  want: G14
  says: 'GET /events?limit=10 returned data of another incarnation'
