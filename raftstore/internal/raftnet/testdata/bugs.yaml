# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an idle leader answers in the place of its followers
  file: quiet.go
  old: "\t\tt.hold(id, tells)"
  new: "\t\tt.mu.Lock()\n\t\tknown := t.told[id] == tells\n\t\tt.mu.Unlock()\n\t\tif known {\n\t\t\tresp.Term, resp.Success = args.Term, true\n\t\t\treturn nil\n\t\t}"
  run: TestIdleLeaderThatIsCutOff
  in: ./raftstore
  want: 'quiet_test\.go:\d+'
