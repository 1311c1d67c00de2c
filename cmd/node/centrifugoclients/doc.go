// Package centrifugoclients tests Centrifugo's client protocol against a whole node, on an in-memory network with fake time.
package centrifugoclients
