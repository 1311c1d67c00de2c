# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a Pusher webhook loses its progress when its URL changes
  file: identity.go
  old: 'w.Prefix = before.Prefix'
  new: '_ = before.Prefix'
  run: TestPusherWebhooksInFilesKeepTheirProgress/reload
  in: ./cmd/node/wholenode
  says: the backend has accepted
