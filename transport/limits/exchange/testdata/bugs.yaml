# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a response is sent although its credentials have ended
  file: handler.go
  old: 'if refusal := b.check(); refusal != nil {'
  new: 'if refusal := b.check(); false {'
  run: TestEveryAdminRouteIsChecked
  in: ./cmd/node/wholenode
  says: with a late response outlives its credentials
- name: a body is accepted although its credentials have ended
  file: handler.go
  old: 'refusal := b.x.binding.check()'
  new: 'var refusal *errcode.Error'
  run: TestEveryClientRouteIsChecked
  in: ./cmd/node/wholenode
  says: with a slow body outlives its credentials
