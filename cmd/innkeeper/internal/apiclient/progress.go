package apiclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
)

// Export reads a response of the control API whose duration and size have no bound. It calls progress for each line of a control.Slow answer.
func (s Client) Export(ctx context.Context, query url.Values, progress func(percent int), path ...string) ([]byte, error) {
	resp, err := s.resource(query, append([]string{"v1"}, path...)).Stream(ctx, BackupSilence)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	for values := json.NewDecoder(resp.Body); ; {
		var body json.RawMessage
		err := values.Decode(&body)
		if _, malformed := errors.AsType[*json.SyntaxError](err); malformed {
			return nil, UnexpectedResponse(s.Host, "admin", err)
		}
		if err != nil {
			return nil, fmt.Errorf("the export was interrupted: %w; repeat the command", err)
		}
		var value struct {
			Progress *int
			Error    *struct{ StatusCode int }
		}
		switch err := json.Unmarshal(body, &value); {
		case err != nil:
			return nil, UnexpectedResponse(s.Host, "admin", err)
		case value.Error != nil:
			resp.StatusCode = value.Error.StatusCode
			return nil, ReadRefusal(resp, body)
		case value.Progress == nil:
			return append(body, '\n'), nil
		}
		progress(*value.Progress)
	}
}
