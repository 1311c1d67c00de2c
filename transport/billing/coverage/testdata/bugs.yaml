# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: only today's retention decides what has expired
  file: coverage.go
  old: 'l.Unit != u || part.Empty()'
  new: 'l.Unit != u || part.Empty() || l.ToMs != 0'
  run: TestBillingAfterTheRetentionWasRaised
  want: G8
  says: is final with
- name: compaction applies a shorter retention to past usage
  file: coverage.go
  old: 'max(retention[u], l.kept())'
  new: 'min(retention[u], l.kept())'
  run: TestBillingAfterTheRetentionWasLowered
  want: G8
  says: is final with
- name: a restore is recorded as an outage
  file: writer.go
  old: 'known && string(row.Value) == w.ClusterID'
  new: 'known && len(row.Value) > 0'
  run: TestBillingAfterARestore
  want: G8
  says: is final with
