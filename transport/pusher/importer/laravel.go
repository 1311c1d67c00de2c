package importer

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// Laravel converts the .env file of an application that broadcasts through Pusher, soketi or Reverb.
func Laravel(text string) (Result, error) {
	vars, err := parseEnv(text)
	if err != nil {
		return Result{}, err
	}
	driver := strings.ToLower(cmp.Or(vars["BROADCAST_CONNECTION"], vars["BROADCAST_DRIVER"]))
	prefix := "PUSHER"
	if driver == "reverb" || driver != "pusher" && vars["REVERB_APP_KEY"] != "" {
		prefix = "REVERB"
	}
	pusher := map[string]any{"client_events": true}
	var missing []error
	for _, field := range [][2]string{{"app_id", "_APP_ID"}, {"key", "_APP_KEY"}, {"secret", "_APP_SECRET"}} {
		name := prefix + field[1]
		switch value := vars[name]; {
		case value == "" || strings.EqualFold(value, "null"):
			missing = append(missing, fmt.Errorf("%s is not set; import the .env file of the environment that has the credentials", name))
		case reference.MatchString(value):
			missing = append(missing, fmt.Errorf("%s refers to a variable that the file does not define; write the value itself", name))
		default:
			pusher[field[0]] = value
		}
	}
	if len(missing) > 0 {
		return Result{}, errors.Join(missing...)
	}
	r := Result{Document: map[string]any{}}
	r.addApp(strings.ToLower(cmp.Or(vars["APP_NAME"], "laravel")), pusher)
	r.note("Set %[1]s_HOST, %[1]s_PORT and %[1]s_SCHEME to Innkeeper's client address, and rebuild the frontend.", prefix)
	r.note("client_events is on, so that Echo's whisper works. Turn it off if the application does not use it.")
	if prefix == "PUSHER" {
		r.note("A .env file has no webhooks. Copy them from Pusher's dashboard or soketi's configuration to pusher.webhooks.")
	}
	return r, nil
}
