# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a channel is trimmed before the overhead of its appends is known
  file: trim.go
  old: 'bytes <= r.keep.Bytes || !r.overhead.complete()'
  new: 'bytes <= r.keep.Bytes'
  run: TestOverheadOfOlderRowsIsCounted
  in: ./archive
  says: the channel was trimmed
