# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: 'power failure: an unknown outcome counts as success'
  file: proposer.go
  old: 'p.retries++'
  new: 'for _, r := range b.records { p.finish(r.proposals, Committed) }; b.records = nil'
  run: TestPowerFailsAtEveryStep/.*leader.*
  in: ./cmd/node
  says: no majority has on disk
- name: the log applies a copy of a record
  file: ../fsm/state.go
  old: 'case r.n <= n:'
  new: 'case r.n < n:'
  run: TestExactlyOnce
  in: ./raftstore/internal/proposal
  says: applied twice
- name: a retry has a new record number
  file: proposer.go
  old: 'b.attempt, b.deadline = nil, now.Add(b.backoff)'
  new: 'b.attempt, b.deadline = nil, now.Add(b.backoff); for i := range b.records { b.records[i].number++; p.queues.byPart[b.records[i].part].lastRecord++ }'
  run: TestExactlyOnce
  in: ./raftstore/internal/proposal
  says: applied twice
- name: a retry includes later transitions
  file: proposer.go
  old: 'p.retries++'
  new: 'for _, r := range b.records { if !p.queues.putBack(r, r.number-1) { p.finish(r.proposals, EpochOver) } }; b.records = nil'
  run: TestExactlyOnce
  in: ./raftstore/internal/proposal
  says: confirmed but not applied
- name: the answer to an abandoned attempt settles a later batch
  file: proposer.go
  old: 'b == nil || b.attempt != attempt'
  new: 'b == nil'
  run: TestExactlyOnce
  in: ./raftstore/internal/proposal
  says: confirmed but not applied
- name: the log accepts a record of an earlier epoch
  file: ../fsm/state.go
  old: 'r.epoch != s.slots[r.part].Epoch'
  new: 'r.epoch > s.slots[r.part].Epoch'
  run: TestExactlyOnce
  in: ./raftstore/internal/proposal
  says: applied after its epoch
- name: the rest of a full batch is not sent
  file: queues.go
  old: 'if len(q.proposals) > 0 {'
  new: 'if len(q.proposals) < 0 {'
  run: TestExactlyOnce
  in: ./raftstore/internal/proposal
  says: has no result
- name: a request gets the outcomes of another one in its entry
  file: collector.go
  old: 'outcome.Records[:r.Count], outcome.Records[r.Count:]'
  new: 'outcome.Records[:r.Count], outcome.Records'
  run: TestExactlyOnce
  in: ./raftstore/internal/proposal
  want: 'property_test\.go:\d+'
