// Package checker judges what a webhook receiver was sent, by the promises alone: it knows nothing of how Innkeeper keeps
// them. It is pure: events in the order of receipt go in, violations come out.
//
// Start with [Check]. [Alternation] judges G1 (per channel occupied, vacated, occupied, …; a vacated names the occupied it
// ends; a resend is the same event under the same id). [Order] judges the order of G4: per channel, first receipts never go
// back in seq. [Complete] judges its "at least once" against the log's own events, as GET /events shows them: a pair that
// was lost whole leaves no trace in the receipts. [Read] takes the events from what cmd/internal/testkit/receiver writes.
//
// What clients saw is a [History]. [Judge] judges by it that no confirmed attach was an orphan (G2), that no channel was
// declared empty while a client surely held it (G3), and that clients of a node that was cut off were sent away before
// others decided (G9); [Counts] judges G6. [Linear] asks whether attaches and events together have an order at all that
// explains what everybody saw. What a client may be wrong about is told apart by [History.Sure]: a client of a
// process that was killed or stopped cannot be told that it holds nothing any more, that of a node that was merely cut off
// from the others can.
//
// A client counts as certainly attached until its node is killed, is paused for more than 2 s, or becomes unreachable for that client. A
// node that is only partitioned from the other nodes gets no such allowance: it must disconnect its clients before the majority takes
// over.
//
// # Checks outside this package
//
// The simulator and the chaos scenarios also report these violations:
//
//   - G5: A pull consumer's table differs from the event log as of the consumer's seq.
//   - G7: A message is lost, duplicated or reordered, clients and nodes disagree about presence, recovered: true hides a gap or a
//     duplicate from a Centrifugo client, or an offset is reused within an epoch.
//   - G10: An acknowledged message is not in history exactly once, a healthy node disconnects a client during another node's fault, or a
//     channel accepts no publish for more than 5 s while one disk is hung or full.
//   - G11: The member events of a user on a channel violate G1 to G5.
//   - G12: During another app's load, a lease, a link, an in-sync replica or a message is lost, a quiet client is disconnected or waits
//     too long, or the loud app misses messages without a notice (package overload).
//
// The simulator's random schedules, campaigns and continuity include Ably, Pusher and Centrifugo clients (cmd/internal/testkit/dialects).
// No fault may produce an error after which an official SDK would give up. continuity does not check member events.
package checker
