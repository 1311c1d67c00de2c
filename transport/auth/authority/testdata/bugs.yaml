# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: blocking a user reads all apps
  file: blocks.go
  old: 'a.c.Keys.SetBlock(*d.New)'
  new: 'a.c.Keys.SetBlock(*d.New); rows, _ := a.c.Log.Rows(TableApps); for _, row := range rows { decoder[auth.App](a.c.Logger, "")(row) }'
  run: TestOtherCustomersCostNothing
  in: ./cmd/node/wholenode
  says: 'the cost grows with the number of customers: control PUT /apps/{app}/blocks/{user}'
