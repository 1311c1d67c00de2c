// Package wholenode tests that the same rules hold in every dialect and on every transport. It also tests Centrifugo's client protocol
// frame by frame. It runs whole nodes on an in-memory network with fake time.
//
// # Longer runs
//
// Workers and nodes fail around the writes of jobs:
//
//	go test ./cmd/node/wholenode -run JobsUnderFaults -job-seeds 300 -timeout 1h
//
// Answers are streamed through reconnects and failovers:
//
//	go test ./cmd/node/wholenode -run AppendsUnderFaults -append-seeds 150
//
// API calls, applied files, reloads and restarts change one app:
//
//	go test ./cmd/node/wholenode -run PrintedListed -definition-seeds 100
//
// Restores, recoveries and reverted disks, in 60 simulations and with 10,000 channels:
//
//	scripts/test rewinds
package wholenode
