# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an account is deleted before its plan is recorded
  file: customers.go
  old: 'c.attributions.PlanPending(scopeSubject(string(scope)))'
  new: 'scope == ""'
  run: TestBillingOfAPlanThatEndsImmediately
  want: G8
  says: has the plan
- name: an app is deleted before its plan is recorded
  file: customers.go
  old: 'c.attributions.PlanPending(scopeSubject(string(scope)))'
  new: 'scopeSubject(string(scope)).Kind != attribution.App && c.attributions.PlanPending(scopeSubject(string(scope)))'
  run: TestBillingOfAnAppPlanThatEndsImmediately
  want: G8
  says: has lost its plan
