package nats

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"innkeeper/transport/dispatch/target"
)

func TestErrorsAboutSizeNameTheirRecord(t *testing.T) {
	for cause, tooLarge := range map[error]bool{
		nats.ErrMaxPayload: true,
		&jetstream.APIError{ErrorCode: codeMessageTooLarge}:                                    true,
		&jetstream.APIError{ErrorCode: codeHeaderTooLarge}:                                     true,
		&jetstream.APIError{ErrorCode: codeStoreFailed, Description: "message to large"}:       true,
		&jetstream.APIError{ErrorCode: codeStoreFailed, Description: "message too large"}:      true,
		&jetstream.APIError{ErrorCode: codeStoreFailed, Description: "maximum bytes exceeded"}: false,
	} {
		record := &target.Record{}
		e, ok := errors.AsType[*target.Error](new(stream).classify(fmt.Errorf("nats: %w", cause), record))
		if !ok || (e.Class == target.TooLarge) != tooLarge || (e.Record == record) != tooLarge {
			t.Errorf("%v: got %#v", cause, e)
		}
	}
}
