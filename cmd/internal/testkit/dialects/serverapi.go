package dialects

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
)

// CallCentrifugo calls a method of Centrifugo's server API on the node at addr, and decodes its result.
func CallCentrifugo(ctx context.Context, web *http.Client, addr, method, params string, result any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/api/"+method, strings.NewReader(params))
	if err != nil {
		return err
	}
	req.Header.Set("X-API-Key", apiKey)
	req.Header.Set("Content-Type", "application/json")
	res, err := web.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	var answer struct{ Result, Error json.RawMessage }
	if err := json.NewDecoder(res.Body).Decode(&answer); err != nil || answer.Result == nil {
		return fmt.Errorf("%s failed with status %d: %s", method, res.StatusCode, answer.Error)
	}
	return json.Unmarshal(answer.Result, result)
}
