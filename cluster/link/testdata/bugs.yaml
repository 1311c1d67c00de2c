# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a link's writer does not let runnable senders add their frames
  file: sharing.go
  old: "\t\truntime.Gosched()\n"
  new: "\t\t_ = runtime.Gosched\n"
  run: TestRunnableGoroutinesShareWrites
  in: ./cluster/link
  want: 'sharing_test\.go:\d+'
- name: a link reuses the payload of a message whose handler may keep it
  file: frame.go
  old: " && borrowed[f.kind] && "
  new: " && "
  run: TestOnlyMessagesOfBorrowedKindsShareTheReadBuffer
  in: ./cluster/link
  want: 'borrow_test\.go:\d+'
- name: the rest of a control frame is not written
  file: control.go
  old: "return c.socket.Flush()"
  new: "return nil"
  run: TestControlRequestsSurviveAFullSocket
  in: ./cluster/link
  says: was answered with
