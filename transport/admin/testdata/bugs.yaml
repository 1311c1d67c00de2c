# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: operators can take backups
  file: handler.go
  old: 'Path: "/backup", Role: control.Admin'
  new: 'Path: "/backup", Role: control.Operator'
  run: TestAdminRoutesMatchRelease
  in: ./cmd/node
  says: GET /backup has the role operator, want admin
