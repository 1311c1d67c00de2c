package jobs

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"strconv"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
	"innkeeper/transport/errcode"
)

// op is what a write does.
type op string

const (
	opOpen        op = "open"         // waits for the writes of earlier jobs, and returns the position
	opSave        op = "save"         // records the position
	opPublish     op = "publish"      // publishes a message, and leaves the position as it is
	opPublishMany op = "publish_many" // is opPublish for several messages, all or none; earlier nodes refuse it, and write nothing
	opBegin       op = "begin"        // creates the draft of a reply, or replaces the text of the existing one
	opAppend      op = "append"       // extends the draft
	opReply       op = "reply"        // acknowledges the question with a message, which closes the draft if there is one
	opCancel      op = "cancel"       // acknowledges the question, and closes the draft with the text that it has; without one, a name creates a notice
	opInterrupt   op = "interrupt"    // closes the draft, and leaves the question open
	opFail        op = "fail"         // acknowledges the question with a message that reports its failure
)

// The values of headers.Status.
const (
	statusStreaming   = "streaming"
	statusComplete    = "complete"
	statusCancelled   = "cancelled"
	statusInterrupted = "interrupted"
	statusFailed      = "failed"
)

// extras are those of a job's message.
type extras struct {
	Headers headers `json:"headers"`
}

type headers struct {
	Question string `json:"question"`
	Replaces string `json:"replaces,omitempty"`
	Status   string `json:"status,omitempty"` // empty for opPublish
}

// effect describes the publish of an op.
type effect struct {
	role         frame.ReceiptRole // if it creates a message or has none
	editRole     frame.ReceiptRole // if it changes an existing draft; RoleLabel if it never does
	creates      bool              // without a draft, it creates a message
	acknowledges bool
	status       string // in extras.headers
}

var effects = map[op]effect{
	opOpen:        {role: frame.RoleLabel},
	opSave:        {role: frame.RolePosition},
	opPublish:     {role: frame.RoleLabel, creates: true},
	opPublishMany: {role: frame.RoleLabel, creates: true},
	opBegin:       {role: frame.RoleDraft, editRole: frame.RoleDraft, creates: true, status: statusStreaming},
	opAppend:      {role: frame.RolePosition, editRole: frame.RoleDraft, status: statusStreaming},
	opReply:       {role: frame.RolePosition, editRole: frame.RoleClose, creates: true, acknowledges: true, status: statusComplete},
	opCancel:      {role: frame.RolePosition, editRole: frame.RoleClose, acknowledges: true, status: statusCancelled},
	opInterrupt:   {role: frame.RolePosition, editRole: frame.RoleAbandon, status: statusInterrupted},
	opFail:        {role: frame.RolePosition, creates: true, acknowledges: true, status: statusFailed},
}

// position is the state of a job, as in frame.Receipt. A worker sends it with each write, and receives the next one.
type position struct {
	After    string `json:"after,omitempty"` // can also be the floor, in Unix milliseconds
	Question string `json:"question,omitempty"`
	Attempts int32  `json:"attempts,omitempty"`
	Draft    string `json:"draft,omitempty"` // see frame.SplitDraft

	Origin frame.Origin `json:"origin,omitempty"` // of Question; opPublish uses only these two

	// Replaces is the lost message that Draft continues. Receipts do not have it, because clients need it only while they hold that message.
	Replaces string `json:"replaces,omitempty"`
}

// write is one entry of a batch.
type write struct {
	Op       op       `json:"op"`
	ID       string   `json:"id"` // random, and the same in a retry
	Token    string   `json:"token"`
	Position position `json:"position"`
	Overdue  bool     `json:"overdue"` // the worker has been retrying it for two seconds

	content
	Messages []content `json:"messages"` // only for opPublishMany
}

// content is the part of a message that the handler supplies.
type content struct {
	Name     string  `json:"name"`
	Data     *string `json:"data"`
	Encoding string  `json:"encoding"`
}

const (
	maxIDBytes     = 64
	maxSerialBytes = 128
	maxMessages    = 500
)

func (w *write) validate() *errcode.Error {
	p := &w.Position
	switch e, known := effects[w.Op]; {
	case !known:
		return errcode.Errorf(errcode.BadParamValue, "op is %.40q; it must be open, save, publish, publish_many, begin, append, reply, cancel, interrupt or fail", w.Op)
	case w.ID == "" || len(w.ID) > maxIDBytes:
		return errcode.Errorf(errcode.BadParamValue, "id has %d bytes; it must have 1 to %d", len(w.ID), maxIDBytes)
	case max(len(p.After), len(p.Question), len(p.Draft), len(p.Origin), len(p.Replaces)) > maxSerialBytes || p.Attempts < 0:
		return errcode.Errorf(errcode.BadParamValue, "the position is invalid; send the one that the previous write has returned")
	case w.Op == opPublishMany && (len(w.Messages) == 0 || len(w.Messages) > maxMessages):
		return errcode.Errorf(errcode.BadParamValue, "messages has %d entries; it must have 1 to %d", len(w.Messages), maxMessages)
	case e.status != "" && serial.PublishOf(p.Question).IsZero():
		return errcode.Errorf(errcode.BadParamValue, "position.question is %q; %s needs the serial of a message", p.Question, w.Op)
	}
	return nil
}

// replaceDraft turns a write whose draft has expired, or was lost in a restart, into one that creates a new message. With another ID, a
// retry takes this path too, and so learns the serial of that message.
func (w *write) replaceDraft() {
	w.ID += "-new"
	w.Position.Replaces, w.Position.Draft = w.Position.draftSerial(), ""
}

// publish returns the publish of a valid write.
func (w *write) publish(group string) (frame.Publish, *errcode.Error) {
	e, at := effects[w.Op], w.Position
	edits := at.Draft != "" && e.editRole != frame.RoleLabel
	r := &frame.Receipt{Group: group, Role: e.role, Origin: at.Origin}
	// Clients would otherwise show the lost draft as streaming forever. A question without an origin was erased, and needs no notice.
	closesLost := !edits && (w.Op == opCancel || w.Op == opInterrupt) && at.Replaces != "" && at.Origin != ""
	if edits || closesLost && w.Op == opInterrupt {
		r.Role = e.editRole
	}
	switch {
	case (w.Op == opPublish || w.Op == opPublishMany) && w.Overdue && at.Origin != "":
		r.Role = frame.RoleOverdue
	case e.acknowledges:
		r.After = at.Question
	case r.Role == frame.RoleAbandon:
		r.After, r.Question, r.Attempts = at.After, at.Question, at.Attempts
	case r.Role != frame.RoleLabel:
		r.After, r.Question, r.Attempts, r.Draft = at.After, at.Question, at.Attempts, at.Draft
	}
	p := frame.Publish{ID: w.ID, MsgSerial: frame.NoSerial, Receipt: r}
	announcesCancel := w.Op == opCancel && w.Name != "" && at.Origin != ""
	if !edits && !e.creates && !closesLost && !announcesCancel {
		return p, nil
	}
	if w.Op == opPublishMany {
		var invalid *errcode.Error
		for _, c := range w.Messages {
			m, err := c.message(at, e.status)
			p.Messages, invalid = append(p.Messages, m), cmp.Or(invalid, err)
		}
		return p, invalid
	}
	m, err := w.message(at, e.status)
	switch {
	case w.Op == opAppend:
		m.Edit = &frame.Edit{Action: frame.MessageAppend, Serial: at.draftSerial()}
	case edits:
		m.Edit = &frame.Edit{Action: frame.MessageUpdate, Serial: at.draftSerial()}
		if e.creates && m.Kind == frame.NoData { // an update without data would keep the text of an earlier attempt
			m.Kind = frame.StringData
		}
	}
	p.Messages = []frame.Message{m}
	return p, err
}

func (c content) message(at position, status string) (m frame.Message, _ *errcode.Error) {
	m.Name = c.Name
	h := headers{Question: at.Question, Status: status}
	if status != "" {
		h.Replaces = at.Replaces
	}
	if h.Question != "" {
		m.Extras, _ = json.Marshal(extras{h}) // strings always encode
	}
	switch {
	case c.Data == nil:
	case c.Encoding == "", c.Encoding == "json" && json.Valid([]byte(*c.Data)):
		m.Kind, m.Data, m.Encoding = frame.StringData, []byte(*c.Data), c.Encoding
	default:
		data, err := base64.StdEncoding.DecodeString(*c.Data)
		if err != nil || c.Encoding != "base64" {
			return m, errcode.Errorf(errcode.BadData, "the data does not have the encoding %.40q; send text without an encoding, json or base64", c.Encoding)
		}
		m.Kind, m.Data = frame.BinaryData, data
	}
	return m, nil
}

// positionAfter returns the position that the publish with a serial has recorded.
func positionAfter(r *frame.Receipt, publish string) position {
	p := position{After: r.After, Question: r.Question, Attempts: r.Attempts, Draft: r.Draft}
	if r.Question != "" {
		p.Origin = r.Origin
	}
	if r.Role == frame.RoleDraft && r.Draft == "" {
		p.Draft = serial.OfMessage(publish, 0)
	}
	return p
}

func (p position) draftSerial() string {
	message, _ := frame.SplitDraft(p.Draft)
	return message
}

// afterMs returns the time of After, which is a serial or a floor.
func (p position) afterMs() int64 {
	if floorMs, err := strconv.ParseInt(p.After, 10, 64); err == nil {
		return floorMs
	}
	return serial.PublishOf(p.After).UnixMs()
}

// notBefore moves a position up to a floor.
func (p position) notBefore(floorMs int64) position {
	if serial.PublishOf(p.After).UnixMs() < floorMs {
		p.After = strconv.FormatInt(floorMs, 10)
	}
	return p
}
