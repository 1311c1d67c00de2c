# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a reply does not acknowledge its question
  file: write.go
  old: 'r.After = at.Question'
  new: 'r.After = at.After'
  run: TestJobsUnderFaults/1
  in: ./cmd/node/wholenode
  says: 'G15: '
- name: the retry of a job's write is published again
  file: write.go
  old: 'frame.Publish{ID: w.ID, '
  new: 'frame.Publish{'
  run: TestJobsUnderFaults/1
  in: ./cmd/node/wholenode
  says: 'G15: '
- name: a used-up quota restarts the handler
  file: refusals.go
  old: 'http.StatusForbidden'
  new: 'http.StatusTooManyRequests'
  run: TestJobIsDisturbedThroughAGatewayNode
  in: ./cmd/node/wholenode
  says: 'G15: '
