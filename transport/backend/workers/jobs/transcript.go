package jobs

import (
	"encoding/json"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// maxTranscriptBytes is the size of the messages after which no older turn is added.
const maxTranscriptBytes = 4 << 20

// statusUnanswered is the status of a turn without a final reply.
const statusUnanswered = "unanswered"

// turn is a question with the way in which it has ended.
type turn struct {
	Question  *event   `json:"question"`
	Status    string   `json:"status"`
	Reply     *event   `json:"reply,omitempty"`
	Published []*event `json:"published,omitempty"`
}

// conversation is the response to a turnsRequest.
type conversation struct {
	Turns   []turn `json:"turns"`
	More    bool   `json:"more"`
	Expired bool   `json:"expired"`
	// Published belongs to the current question. If it was requested, it is never omitted.
	Published []*event `json:"published,omitzero"`
}

// transcript pairs the questions of a channel with the replies of one group. It receives the current versions of the messages, newest first.
type transcript struct {
	group   string
	request turnsRequest

	endings         map[string]ending   // by the serial of a question that has not been reached yet
	published       map[string][]*event // likewise; newest first
	turns           []turn              // newest first
	messages, bytes int                 // in turns
	more, expired   bool
}

// ending is the last word of a group on a question.
type ending struct {
	status string
	reply  *event
	bytes  int
}

func newTranscript(group string, request turnsRequest) *transcript {
	return &transcript{group: group, request: request, endings: map[string]ending{}, published: map[string][]*event{}, turns: []turn{}}
}

func (t *transcript) add(d *frame.Delivery) {
	for i := range slices.Backward(d.Messages) {
		if d.IsFrom(t.group) {
			t.addReply(d, i)
		} else {
			t.addQuestion(d, i)
		}
	}
}

func (t *transcript) addReply(d *frame.Delivery, i int) {
	m := &d.Messages[i]
	h := headersOf(m)
	if h.Status == "" {
		t.addPublished(d, i, h.Question)
		return
	}
	_, superseded := t.endings[h.Question]
	if superseded || !isFinal(h.Status) || !t.precedesCurrent(h.Question) {
		return
	}
	e := ending{status: h.Status}
	if h.Status == statusComplete && isRemoved(m) { // handlers rely on a complete turn having its reply
		e.status = statusUnanswered
	}
	lostText := h.Status == statusCancelled && m.Kind == frame.NoData
	if h.Status != statusFailed && !lostText && !isRemoved(m) {
		e.reply, e.bytes = eventOf(d, i, currentSerial(d, i)), frame.Size(d.Messages[i:i+1])
	}
	t.endings[h.Question] = e
}

func (t *transcript) addPublished(d *frame.Delivery, i int, question string) {
	relevant := question == t.request.Before || question != "" && t.precedesCurrent(question)
	if !t.request.Published || !relevant || t.more || isRemoved(&d.Messages[i]) {
		return
	}
	if t.bytes >= maxTranscriptBytes {
		t.more = true
		return
	}
	t.published[question] = append(t.published[question], eventOf(d, i, currentSerial(d, i)))
	t.messages++
	t.bytes += frame.Size(d.Messages[i : i+1])
}

// publishedFor returns the messages oldest first, or nil if they were not requested.
func (t *transcript) publishedFor(question string) []*event {
	if !t.request.Published {
		return nil
	}
	list := append([]*event{}, t.published[question]...)
	slices.Reverse(list)
	return list
}

func (t *transcript) addQuestion(d *frame.Delivery, i int) {
	at := currentSerial(d, i)
	e, answered := t.endings[at]
	delete(t.endings, at)
	if !t.precedesCurrent(at) || !t.isQuestion(d, &d.Messages[i]) {
		return
	}
	if len(t.turns) == t.request.Limit || t.bytes >= maxTranscriptBytes {
		t.more = true
		return
	}
	if !answered {
		e.status = statusUnanswered
	}
	t.turns = append(t.turns, turn{Question: eventOf(d, i, at), Status: e.status, Reply: e.reply, Published: t.publishedFor(at)})
	t.messages++
	if e.reply != nil {
		t.messages++
	}
	t.bytes += frame.Size(d.Messages[i:i+1]) + e.bytes
}

// isQuestion selects what the job's loop would pass to its handler. That includes the finished replies of other groups.
func (t *transcript) isQuestion(d *frame.Delivery, m *frame.Message) bool {
	q := &t.request
	named := len(q.Names) == 0 || slices.Contains(q.Names, m.Name)
	cancels := q.Cancel != "" && m.Name == q.Cancel
	unfinished := d.Receipt.Unfinished() && !isFinal(headersOf(m).Status)
	return named && !cancels && !unfinished && !isRemoved(m)
}

func (t *transcript) precedesCurrent(message string) bool {
	publish, index, _ := serial.SplitMessage(message)
	currentPublish, currentIndex, _ := serial.SplitMessage(t.request.Before)
	at, current := serial.Parse(publish), serial.Parse(currentPublish)
	return at.Less(current) || at == current && index < currentIndex
}

// end notes that the history has no older messages. A reply that has outlived its question shows a loss, also if the owner knows of none.
func (t *transcript) end(lossKnown bool) { t.expired = lossKnown || len(t.endings) > 0 }

func (t *transcript) result() conversation {
	turns := slices.Clone(t.turns)
	slices.Reverse(turns)
	return conversation{Turns: turns, More: t.more, Expired: t.expired, Published: t.publishedFor(t.request.Before)}
}

// currentSerial returns the serial of a message in a history. One that has outlived its publish may have another index there.
func currentSerial(d *frame.Delivery, i int) string {
	if edit := d.Messages[i].Edit; edit != nil {
		return edit.Serial
	}
	return frame.MessageSerial(d.Serial, i)
}

// isRemoved reports whether a message was deleted, or is the placeholder that an erasure leaves in a publish of several.
func isRemoved(m *frame.Message) bool {
	deleted := m.Edit != nil && m.Edit.Action == frame.MessageDelete
	return deleted || m.Name == "" && m.Kind == frame.NoData && m.Extras == nil && m.ClientID == ""
}

func isFinal(status string) bool {
	return status == statusComplete || status == statusCancelled || status == statusFailed
}

func headersOf(m *frame.Message) headers {
	var e extras
	_ = json.Unmarshal(m.Extras, &e) // a message with other extras has no status
	return e.Headers
}
