# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a statement expires with the hours
  file: store.go
  old: 's.Retention[meter.Month]'
  new: 's.Retention[meter.Hour]'
  run: TestBillingAfterTheRetentionWasRaised
  want: G8
  says: no statement covers
