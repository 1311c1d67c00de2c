# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: dead members keep a deployed file from taking effect
  file: keeper.go
  old: 'running := k.Members()'
  new: 'running := k.allNodes()'
  run: TestRandomDeployments
  in: ./cmd/node/internal/apps/applied
  says: is not in effect
- name: the rollback of an unfinished rollout is ignored
  file: deployed.go
  old: 'if s.stands(r) ||'
  new: 'if true ||'
  run: TestRandomDeployments
  in: ./cmd/node/internal/apps/applied
  says: is not in effect
- name: an old file brings back a key while the node that removed it is down
  file: deployed.go
  old: 'return !r.FromFile ||'
  new: 'return !r.FromFile || false &&'
  run: TestRandomDeployments
  in: ./cmd/node/internal/apps/applied
  says: without being deployed
- name: a node that starts with an old disk brings back a key
  file: stale.go
  old: 'return atStartup &&'
  new: 'return false && atStartup &&'
  run: TestRandomDeployments
  in: ./cmd/node/internal/apps/applied
  says: without being deployed
