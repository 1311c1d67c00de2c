package target

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// Content types of CloudEvents in structured mode.
const (
	CloudEventType      = "application/cloudevents+json"
	CloudEventBatchType = "application/cloudevents-batch+json" // a JSON array of events
)

// AppendCloudEvent appends a CloudEvents 1.0 event whose data is r.Body, which must be JSON.
func AppendCloudEvent(dst []byte, app, rule string, r *Record) []byte {
	// source and id together must be unique, but the IDs of events outside the partition log are only unique per channel.
	id := r.ID
	if r.Seq == 0 && r.Channel != "" {
		id = Digest(r.Channel, r.ID)
	}
	kind := r.Source
	if !strings.HasSuffix(kind, "."+r.Type) && kind != r.Type {
		kind += "." + r.Type
	}
	attributes := struct {
		SpecVersion string `json:"specversion"`
		ID          string `json:"id"`
		Source      string `json:"source"`
		Type        string `json:"type"`
		Subject     string `json:"subject,omitempty"`
		Time        string `json:"time,omitempty"`
		Sequence    string `json:"sequence,omitempty"`
		ContentType string `json:"datacontenttype"`
	}{
		SpecVersion: "1.0", ID: id, Source: "/apps/" + url.PathEscape(app) + "/rules/" + url.PathEscape(rule),
		Type: "innkeeper." + kind, Subject: r.Channel, ContentType: "application/json",
	}
	if r.TimeMs != 0 {
		attributes.Time = time.UnixMilli(r.TimeMs).UTC().Format("2006-01-02T15:04:05.000Z")
	}
	if r.Seq != 0 {
		attributes.Sequence = fmt.Sprintf("%020d", r.Seq) // the sequence extension compares lexicographically
	}
	head, _ := json.Marshal(attributes) // strings always encode
	dst = append(append(dst, head[:len(head)-1]...), `,"data":`...)
	return append(append(dst, r.Body...), '}')
}
