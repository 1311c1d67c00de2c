# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an account is deleted before its plan is recorded
  file: customers.go
  old: 'c.planPending(scopeSubject(string(scope)))'
  new: 'scope == ""'
  run: TestBillingOfAPlanThatEndsImmediately
  want: G8
  says: has the plan
- name: an app is deleted before its plan is recorded
  file: accounting.go
  old: 'a.Meter.Records()'
  new: 's.Kind != attribution.App && a.Meter.Records()'
  run: TestBillingOfAnAppPlanThatEndsImmediately
  want: G8
  says: has lost its plan
