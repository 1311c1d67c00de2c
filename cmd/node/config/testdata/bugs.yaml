# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: Pusher's public channels open a Centrifugo namespace
  file: sharednamespaces.go
  old: 'use == "" && options("public") != nil'
  new: 'false'
  run: TestNoDialectWidensACredential
  in: ./cmd/node/wholenode
  says: 'the pusher client reads "public:'
