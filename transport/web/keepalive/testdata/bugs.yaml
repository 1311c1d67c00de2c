# Planted bugs, which TestPlantedBugs runs. See Entry in cmd/internal/testkit/mutant.
- name: a header with two lengths is reused although they differ
  file: parser.go
  old: 'bytes.Count(lower, []byte(name)) != 1'
  new: 'false'
  run: FuzzSameResponsesAsHTTPServer
  in: ./transport/web/keepalive
  says: the responses differ
