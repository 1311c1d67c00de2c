# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: an item that is queued at the end of the last turn stays there
  file: turn.go
  old: "wakes the components\n\t}\n\tt.wake()\n"
  new: "wakes the components\n\t}\n"
  run: TestItemBehindTheLastLook
  in: ./actor/turn
  want: 'turn_test\.go:\d+'
