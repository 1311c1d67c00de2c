package gateway

import (
	"slices"

	"innkeeper/channel/frame"
)

// progressEvery is after how many skipped deliveries a job learns its position. It bounds what the job's successor has to skip again.
const progressEvery = 1024

// JobReader is the option of an attachment through which a worker's job reads. It receives only new messages with certain names, and none
// that its own group has written. It also receives deletions, which cancel questions.
// The outbound rate limit does not apply, because one connection serves all jobs of a worker.
type JobReader struct {
	Group string
	Names []string // empty selects all
}

// Selects implements Selector.
func (j *JobReader) Selects(m *frame.Message) bool {
	created := m.Edit == nil || m.Edit.Action == frame.MessageCreate
	return created && j.selectsName(m.Name) && !m.IsImported() || isDeletion(m)
}

func isDeletion(m *frame.Message) bool { return m.Edit != nil && m.Edit.Action == frame.MessageDelete }

func (j *JobReader) selectsName(name string) bool {
	return len(j.Names) == 0 || slices.Contains(j.Names, name)
}

// selection returns the parts of a delivery that a job receives. Another group's streamed reply is one message, when it is complete.
func (j *JobReader) selection(d *frame.Delivery) []*frame.Delivery {
	switch m := &d.Messages[0]; {
	case d.Receipt == nil, isDeletion(m):
		return selectedRuns(d, j)
	case d.Receipt.Offers(j.Group, m) && j.selectsName(m.Name):
		return []*frame.Delivery{d}
	}
	return nil
}

// Progress tells a JobReader that it has received everything up to Attached.Serial.
type Progress uint8

// The kinds of progress. The zero value is an ordinary Attached.
const (
	ProgressSkipped  Progress = iota + 1 // many deliveries had nothing for it
	ProgressCaughtUp                     // its replay has ended
)

// sendToJob is send for an attachment with a JobReader.
func (f *fanout) sendToJob(a *attachment, d *frame.Delivery, usage *outboundUsage) (sent bool) {
	for _, part := range a.view.job.selection(d) {
		usage.add(part)
		f.sender.delivery(a, d, part, nil)
		sent = true
	}
	a.view.skipped++
	switch {
	case sent:
		a.view.skipped = 0
	case a.view.skipped == progressEvery:
		a.view.skipped = 0
		f.sender.progress(a, d.Serial, ProgressSkipped)
	}
	return sent
}

// progress does nothing unless the attachment has a JobReader.
func (s *sender) progress(a *attachment, serial string, kind Progress) {
	if a.view == nil || a.view.job == nil {
		return
	}
	c := a.conn
	c.sendIn(&s.batch, c.format.Encoder.AppendAttached(s.batch.Buffer(), Attached{Name: a.name, Serial: serial, Progress: kind}))
}
