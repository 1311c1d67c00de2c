package admin

import (
	"net/http"

	"innkeeper/transport/control"
)

// handlerOf serves routes and their index without an access check.
func handlerOf(routes []control.Route) http.Handler {
	table, err := control.NewTable(append(routes, Index("1.2", routes)), nil)
	if err != nil {
		panic(err)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { table.Find(r).Handler(w, r) })
}

func newHandler(c Config) http.Handler { return handlerOf(Routes(c)) }

func newLive(c LiveConfig) http.Handler { return handlerOf(LiveRoutes(c)) }
