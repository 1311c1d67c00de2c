# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: the routes of components bypass the exchange
  file: server.go
  old: 'clientRoute{matches, s.Exchange(h)}'
  new: 'clientRoute{matches, h}'
  run: TestEveryClientRouteIsChecked
  in: ./cmd/node/wholenode
  says: client GET /events with a late response does not pass through an exchange
