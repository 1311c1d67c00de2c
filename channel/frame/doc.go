// Package frame has what the nodes of a cluster say to each other about channels, and its layout as bytes: [ToOwner] goes from
// gateways to the owner of a partition, [ToGateway] back, and [ToHost] between owners and their replicas.
//
// A frame begins with its type byte (codec.go). Released layouts never change, since nodes of two versions share a cluster during
// an upgrade; testdata holds one golden file for each. Decoders take bytes from other nodes: they never panic, and allocate no
// more than the size of the frame justifies.
//
// # Adding a frame
//
//  1. Assign a new type byte in channel/frame/codec*.go. Never change a released layout, because two versions share a cluster during an
//     upgrade.
//  2. Assign the current feature level in channel/frame/level.go, so that the frame is sent only to nodes that understand it. Keep the
//     old behavior for the previous release, and test both.
//  3. Write the golden file with go test ./channel/frame -run Golden -update, and fuzz the decoder with scripts/fuzz 60 channel.
//
// A component that exchanges its own requests needs a frame kind instead. Add its number, name and level to cluster/protocol/kinds.go. A
// request to a node of a lower level fails with OlderPeerError.
package frame
