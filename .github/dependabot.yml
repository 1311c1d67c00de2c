version: 2
updates:
- package-ecosystem: gomod
  directory: /
  schedule:
    interval: weekly
  groups:
    go:
      update-types: [minor, patch]
      # These store or replicate data, so each gets its own review. See docs/decisions/0084-raft-library-faults.md.
      exclude-patterns: [github.com/hashicorp/raft, github.com/cockroachdb/pebble/*, go.etcd.io/bbolt]
- package-ecosystem: gomod
  directories: [/scripts/*, /scripts/sdk/*]
  schedule:
    interval: monthly
  groups:
    go-test-tools:
      patterns: ["*"]
- package-ecosystem: npm
  directories: [/scripts/js, /scripts/sdk, /scripts/sdk/runtimes, /scripts/site, /docs/examples/*]
  schedule:
    interval: monthly
  groups:
    npm-test-tools:
      patterns: ["*"]
- package-ecosystem: github-actions
  directory: /
  schedule:
    interval: monthly
