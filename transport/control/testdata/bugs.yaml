# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: unknown paths below a reserved path need only the role viewer
  file: route.go
  old: 'route.Role, route.Traits = area.Role, area.Traits'
  new: 'route.Traits = area.Traits'
  run: TestAdminRoutesMatchRelease
  in: ./cmd/node
  says: access differs from 0.10
- name: a cookie without its proof has the role of the token
  file: session.go
  old: 'if who.proven {'
  new: 'if true {'
  run: TestSessionProof
  in: ./transport/control
  says: only the cookie
- name: access to the metrics opens every route for viewers
  file: access.go
  old: 'a.Anonymous == AnonymousMetrics && route.Has(Metrics)'
  new: 'a.Anonymous == AnonymousMetrics'
  run: TestShippedConfigurationsAreClosed
  in: ./cmd/node
  says: without a credential
