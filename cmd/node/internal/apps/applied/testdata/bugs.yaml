# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: dead members keep a deployed file from taking effect
  file: keeper.go
  old: 'running: k.Members(), members'
  new: 'running: members, members'
  run: TestModelMatchesKeepers
  in: ./cmd/node/internal/apps/applied
  says: but the keepers have
- name: the rollback of an unfinished rollout is ignored
  file: deployed.go
  old: 'return !r.FromFile }'
  new: 'return true }'
  run: TestAllHistories/family0
  in: ./cmd/node/internal/apps/applied
  says: is not in effect in
- name: an old file brings back a key while the node that removed it is down
  file: deployed.go
  old: 'if keepsChange || movedOn {'
  new: 'if false && (keepsChange || movedOn) {'
  run: TestAllHistories/family0
  in: ./cmd/node/internal/apps/applied
  says: ambiguous histories
- name: a node that starts with an old file brings back a key
  file: stale.go
  old: 'return at.atStartup &&'
  new: 'return false && at.atStartup &&'
  run: TestAllHistories/family0
  in: ./cmd/node/internal/apps/applied
  says: a removed key returns in
- name: a revoked secret of a file is accepted
  file: ../definition/revoked.go
  old: 'key.refused = true'
  new: 'key.refused = key.Row != nil'
  run: TestAllHistories/family0
  in: ./cmd/node/internal/apps/applied
  says: a revoked secret is accepted
