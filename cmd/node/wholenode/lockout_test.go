package wholenode

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/gateway/peraddress"
)

const unguessable = "7ad3773142a6692b25b8"

var throttled = regexp.MustCompile(`too many wrong|status 429|got 429|ResourceExhausted`)

// TestStrangerCannotLockOutALongSecret has a stranger use up the guesses of an address, before the owner of the secret first uses it from
// there. A short secret must then be refused, because the attempt could be a lucky guess.
func TestStrangerCannotLockOutALongSecret(t *testing.T) {
	secrets := map[string]string{"long": unguessable, "short": "7ad3773142a6"}
	configure := func(c *config.Config) {
		for name, secret := range secrets {
			c.Apps[0].Keys = append(c.Apps[0].Keys, config.Key{Key: "demo." + name + ":" + secret, Capability: map[string][]string{"*": {"*"}}})
		}
	}
	nodetest.Run(t, nodetest.Options{Configure: configure}, func(c *nodetest.Cluster) {
		for _, entry := range nodetest.Entries {
			usesTokens := strings.HasPrefix(entry.Name, "centrifugo/") && !strings.HasSuffix(entry.Name, "_api")
			if usesTokens {
				continue
			}
			for name, secret := range secrets {
				c.Go(entry.Name+" with a "+name+" secret", func(a *nodetest.App) {
					if strings.HasPrefix(entry.Name, "ably/") {
						a.Key = "demo." + name + ":" + secret
					} else {
						a.Secret = secret + a.ID // gRPC keys must differ
						a.CreateWithAllDialects()
					}
					err := useAfterGuesses(a, entry)
					if name == "long" {
						a.Must(err)
					} else if err == nil || !throttled.MatchString(err.Error()) {
						a.Fatalf("the secret is not protected: %v", err)
					}
				})
			}
		}
	})
}

func useAfterGuesses(a *nodetest.App, entry nodetest.Entry) error {
	use := func(a *nodetest.App) error {
		return (&cell{App: a, entry: entry}).use(nodetest.User{ID: "ann", WithKey: true}, "private:a")
	}
	name, _, _ := strings.Cut(a.Key, ":")
	for i := range 2 * peraddress.GuessBurst {
		stranger := a.On(0)
		stranger.Secret = fmt.Sprint(unguessable, "-wrong-", i)
		stranger.Key = name + ":" + stranger.Secret
		err := use(stranger)
		if err == nil {
			a.Fatalf("a wrong secret is accepted")
		}
		if throttled.MatchString(err.Error()) {
			return use(a)
		}
	}
	a.Fatalf("guesses are not limited")
	return nil
}

// TestLongKeyDoesNotCoverAGuess sends a long, wrong key in the header, and a guess at the short key in the query.
func TestLongKeyDoesNotCoverAGuess(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := c.App().CreateWithAllDialects()
		status := func(guess string) int {
			response, err := a.Do("POST", a.URL("/"+a.ID+"/api/info?api_key="+guess), "{}", "X-API-Key", unguessable)
			a.Must(err)
			response.Body.Close()
			return response.StatusCode
		}
		for i := range peraddress.GuessBurst {
			status(fmt.Sprint(i))
		}
		if got := status(a.Secret); got != http.StatusTooManyRequests {
			t.Errorf("a lucky guess gets status %d", got)
		}
	})
}
