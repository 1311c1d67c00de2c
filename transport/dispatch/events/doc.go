// Package events carries the events of the partition log to the sinks that the rules name.
//
// It reads events and sends them; it decides nothing about channels, and it never learns what Raft is: the log is the
// small interface [dispatch.EventLog], joined in cmd.
//
// # Reading order
//
// [dispatch.Event] and [dispatch.EventLog] (what comes in), [dispatch.Rule] (what goes where), [Dispatcher] (the goroutines), pump (the pure heart:
// window, lanes, retries and cursor of one rule), prefix (which events are done) and [dispatch.Sink] (which encodes a batch and
// passes it to the target).
//
// # Who owns what
//
// A Dispatcher runs only while its node leads. [Dispatcher.Lead] starts and ends a term and never blocks, so it can be
// called from the goroutine that watches leadership; a new term begins only after the last goroutine of the one before
// has ended. [Dispatcher.Close] waits for all. Within a term there is, for each active rule, one goroutine that owns the rule's
// pump and reads its app's events, and as helpers of it at most one that commits the cursor and one per lane with a request
// in flight. The helpers report to the owner through a channel with room for all of them, so none of them can be stuck. An idle rule is
// suspended and has no goroutine. Three goroutines per term resume such rules (idle.go), advance their cursors (sweep.go), and drop
// the cursors of rules that are gone. A sink that hangs delays no other app. The rules of
// one app share a bound on the bytes in flight, within which each can always send one request (memory.go).
//
// # What is promised
//
// At least once, in order per channel: an event is sent again under the same id and seq until its sink accepted it. A
// channel belongs to one lane of its rule and a lane has one request in flight, so an event is never sent before the
// earlier ones of its channel were accepted. The cursor in the log is the contiguous prefix of accepted, filtered
// and stored parked events. It is committed lazily, so after a crash or a change of leadership the sink sees some
// events again (up to a window of them, usually a tenth of a second's worth). What a
// leader was sending when it lost the leadership is fenced in three ways. It gives the request up and resets the connection, so
// that nothing is delivered from the kernel's buffers later (target.FencedDialer). It begins none without its lease, by the clock. And where the
// target is slow, the next leader repeats what may have been in flight only when the target must have finished it (overlap.go).
//
// Requests carry the headers of Standard Webhooks. Where the rule has secrets each signs id, time and body. The id names
// the batch by the events in it, and a batch that failed is sent again as it was, unless it was too large or is being bisected: a receiver that has seen an id has seen
// all that is in it. After a change of leadership batches may be cut differently, so only the events' own ids tell for
// certain what is new.
//
// [Dispatcher.Replay] has a rule send again what is retained. The rule's goroutine ends what is in flight, moves the cursor
// in the log back and starts over from there, so the replay outlives a change of leadership; it is the only way in which a
// cursor goes back.
//
// # When things go wrong
//
// A failed request is tried again after 100 ms, doubling up to 20 s, jittered, without end. If the target keeps rejecting a batch,
// the lane bisects it (isolate.go) and parks the channel that causes it (parking.go). Parked events are stored in the partition log
// (parkedrow.go), so the cursor can pass them. While a sink is down a rule holds the seqs of one window of events. The events
// stay in the log, which keeps whatever a cursor has not passed up to a bound.
//
// Beyond that bound the log gives events up and keeps them folded ([dispatch.EventLog].Read). A sink that is that far behind is
// told so by a [dispatch.Gap], alone and before all else, and then gets what is left: each channel still alternates, for pairs of
// occupied and vacated are left out only where the sink cannot know the first. For the log to know that, nothing is sent
// whose seq is more than [dispatch.Reach] above the committed cursor. A cursor can stand within a gap; who goes on there tells of
// the rest of the gap. Centrifugo's formats have no word for a gap: there the rest is sent without one, and the gap shows
// in the log, in [dispatch.Status] and in the metrics.
//
// On loss of leadership and on Close requests in flight are cancelled, and the connections of the term are closed. Redirects are failures: following one would turn the POST into a GET that a sink may well answer with 200.
//
// A target can ask for a pause, by Retry-After or by 410 Gone, which pauses the rule (policy.Breaker). The pause is not
// written to the log: the next leader asks the target and gets the same answer, whatever its release.
//
// A node whose configuration lacks a rule drops that rule's cursor when it leads. A rule that comes back starts with the
// oldest event that the log still has.
package events
