// Package sharedrules tests that the same rules hold in every dialect and on every transport. It also tests Centrifugo's client protocol
// frame by frame. It runs whole nodes on an in-memory network with fake time.
package sharedrules
