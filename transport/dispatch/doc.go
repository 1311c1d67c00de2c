// Package dispatch defines rules, the events that they select and the formats in which they deliver them. A [Sink] encodes a batch in the
// format of its rule and passes it to a target.
//
// Two engines decide what to send and when. Package events delivers the events of the partition log, on the leader, and keeps its cursors in
// that log. Package messages delivers messages, presence and occupancy on the owner of each channel, and keeps its positions with the
// channel's history. They share the retry policy in internal/policy. Package rules supplies both with the rules of all apps.
package dispatch
