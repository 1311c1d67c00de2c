package protocol

// WaitingReaders is the request with which a follower tells the leader that readers wait there for events. An earlier leader delays nothing
// and does not know the request. An earlier follower cannot send it, so it gets every entry immediately.
var WaitingReaders = Feature{"asking the leader for events", Level12}
