package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"innkeeper/transport/auth"
	"innkeeper/transport/centrifugo/codes"
)

// statuses are the HTTP statuses of errors in transport error mode. All others are 500.
var statuses = map[uint32]int{
	codes.UnknownChannel.Code:        http.StatusNotFound,
	codes.PermissionDenied.Code:      http.StatusForbidden,
	codes.MethodNotFound.Code:        http.StatusNotFound,
	codes.LimitExceeded.Code:         http.StatusBadRequest,
	codes.BadRequest.Code:            http.StatusBadRequest,
	codes.NotAvailable.Code:          http.StatusBadRequest,
	codes.TooManyRequests.Code:       http.StatusTooManyRequests,
	codes.UnrecoverablePosition.Code: http.StatusRequestedRangeNotSatisfiable,
}

// Route returns the handler for a path, or nil if the path is not part of the HTTP API.
func (a *App) Route(path string) http.HandlerFunc {
	name, ok := strings.CutPrefix(path, strings.TrimSuffix(a.Settings.HTTPAPI.HandlerPrefix, "/"))
	if !ok || a.Settings.HTTPAPI.Disabled {
		return nil
	}
	switch m := findMethod(func(m *method) bool { return name == "/"+m.name }); {
	case m != nil:
		return a.handler(func(s scope, r *http.Request, body []byte) ([]any, int, error) { return serveMethod(s, r, m, body) })
	case name == "/batch":
		return a.handler(serveBatch)
	case name == "", name == "/":
		return a.handler(serveLegacy)
	}
	return nil
}

// handler authenticates a request and reads its body. serve returns the JSON values of the response, or what is wrong with the body.
func (a *App) handler(serve func(s scope, r *http.Request, body []byte) (lines []any, status int, err error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		attempt := a.checkKey(r)
		if refusal := a.Judge(attempt); refusal != nil {
			w.Header().Set("Retry-After", refusal.RetryAfter)
			http.Error(w, refusal.Err.Message, refusal.Err.StatusCode)
			return
		}
		if !attempt.Valid {
			http.Error(w, "the API key is missing or wrong; send http_api.key in the header X-API-Key", http.StatusUnauthorized)
			return
		}
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			http.Error(w, "the server API accepts only POST", http.StatusMethodNotAllowed)
			return
		}
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, MaxRequestSize))
		if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
			http.Error(w, fmt.Sprintf("the body is larger than %d bytes; send several requests", MaxRequestSize), http.StatusRequestEntityTooLarge)
			return
		}
		var lines []any
		var status int
		if err == nil {
			lines, status, err = serve(scope{a, true}, r, bytes.TrimPrefix(body, []byte("\ufeff")))
		}
		if err != nil {
			http.Error(w, "invalid request body: "+err.Error(), http.StatusBadRequest)
			return
		}
		writeLines(w, status, lines)
	}
}

func (a *App) checkKey(r *http.Request) auth.Attempt {
	o := &a.Settings.HTTPAPI
	given := r.Header.Get("X-API-Key")
	if parts := strings.Fields(r.Header.Get("Authorization")); given == "" && len(parts) == 2 && strings.EqualFold(parts[0], "apikey") {
		given = parts[1]
	}
	inQuery := r.URL.Query().Get("api_key")
	return auth.Attempt{
		Remote: r.RemoteAddr, Name: "centrifugo HTTP " + a.ID, Given: given + "\n" + inQuery,
		Valid: o.Insecure || sameKey(o.Key, given) || inQuery != "" && sameKey(o.Key, inQuery),
	}
}

func writeLines(w http.ResponseWriter, status int, lines []any) {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	for _, line := range lines {
		if encoder.Encode(line) != nil {
			http.Error(w, "the result contains a payload that is not JSON; read it through the gRPC API", http.StatusInternalServerError)
			return
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	w.Write(bytes.TrimSuffix(body.Bytes(), []byte("\n")))
}

// fromJSON returns a function that decodes params. PHP encodes empty parameters as [], which therefore means the same as {}.
func fromJSON(params []byte) func(any) error {
	return func(request any) error {
		if string(bytes.TrimSpace(params)) == "[]" {
			return nil
		}
		return json.Unmarshal(params, request)
	}
}

func serveMethod(s scope, r *http.Request, m *method, body []byte) ([]any, int, error) {
	run, err := m.decode(fromJSON(body))
	if err != nil {
		return nil, 0, err
	}
	answer := run(r.Context(), s)
	if answer.Error != nil && (s.Settings.HTTPAPI.ErrorMode == "transport" || r.Header.Get("X-Centrifugo-Error-Mode") == "transport") {
		return []any{answer.Error}, cmp.Or(statuses[answer.Error.Code], http.StatusInternalServerError), nil
	}
	return []any{answer}, http.StatusOK, nil
}

var errTooManyCommands = fmt.Errorf("more than %d commands; send several requests", MaxItems)

func serveBatch(s scope, r *http.Request, body []byte) ([]any, int, error) {
	var batch struct {
		Commands []json.RawMessage `json:"commands"`
		Parallel bool              `json:"parallel"`
	}
	if err := json.Unmarshal(body, &batch); err != nil {
		return nil, 0, err
	}
	if len(batch.Commands) > MaxItems {
		return nil, 0, errTooManyCommands
	}
	commands := make([]command, len(batch.Commands))
	for i, text := range batch.Commands {
		var fields map[string]json.RawMessage
		err := json.Unmarshal(text, &fields)
		c := &commands[i]
		if c.method = findMethod(func(m *method) bool { return fields[m.name] != nil && string(fields[m.name]) != "null" }); c.method != nil {
			c.call, err = c.method.decode(fromJSON(fields[c.method.name]))
		}
		if err != nil {
			return nil, 0, fmt.Errorf("command %d: %w", i, err)
		}
	}
	var result struct {
		Replies []map[string]any `json:"replies,omitempty"`
	}
	for i, answer := range runBatch(r.Context(), s, commands, batch.Parallel) {
		if answer.Error != nil {
			result.Replies = append(result.Replies, map[string]any{"error": answer.Error})
		} else {
			result.Replies = append(result.Replies, map[string]any{commands[i].method.name: answer.Result})
		}
	}
	return []any{result}, http.StatusOK, nil
}

// serveLegacy serves the deprecated POST /api, which has one command per line of the request and one reply per line of the response.
func serveLegacy(s scope, r *http.Request, body []byte) ([]any, int, error) {
	var commands []command
	var ids []uint32
	body = bytes.TrimSpace(body)
	for decoder := json.NewDecoder(bytes.NewReader(body)); len(commands) == 0 || decoder.InputOffset() < int64(len(body)); {
		line := struct {
			ID     uint32          `json:"id"`
			Method any             `json:"method"` // a name or a number
			Params json.RawMessage `json:"params"`
		}{Method: 0.0, Params: json.RawMessage("{}")}
		err := decoder.Decode(&line)
		name, _ := line.Method.(string)
		c := command{method: findMethod(func(m *method) bool {
			return strings.EqualFold(name, m.name) || line.Method == float64(m.legacy)
		})}
		switch {
		case err != nil:
		case len(commands) == MaxItems:
			err = errTooManyCommands
		case c.method != nil:
			if c.call, err = c.method.decode(fromJSON(line.Params)); err != nil {
				c.call, err = func(context.Context, scope) response { return respond[empty](nil, codes.BadRequest) }, nil
			}
		case name != "":
			err = fmt.Errorf("unknown method %.60q", name)
		}
		if err != nil {
			return nil, 0, err
		}
		commands, ids = append(commands, c), append(ids, line.ID)
	}
	type reply struct {
		ID uint32 `json:"id,omitempty"`
		response
	}
	var lines []any
	for i, answer := range runBatch(r.Context(), s, commands, false) {
		lines = append(lines, reply{ids[i], answer})
	}
	return lines, http.StatusOK, nil
}
