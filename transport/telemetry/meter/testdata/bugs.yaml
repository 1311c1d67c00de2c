# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: the messages of a moved app are in no share
  file: sampler.go
  old: 'l.share.add(&increase)'
  new: 'l.share.add(&Counters{})'
  run: TestBilling
  want: G8
  says: is billed for
- name: a peak is explained without its remaining channels
  file: composition.go
  old: 'p.Channels > 0'
  new: 'p.Channels < 0'
  run: TestBilling
  want: G8
  says: the parts of a peak add up to
- name: past usage gets today's labels
  file: attribution/history.go
  old: 's.AtMs < ms'
  new: 'ms > 0'
  run: TestBilling
  want: G8
  says: has the plan
- name: a period is final as soon as it has ended
  file: usage/build.go
  old: 'min(b.watermark.FinalMs, b.nowMs)'
  new: 'b.nowMs'
  run: TestBilling
  want: G8
  says: a final period has changed
