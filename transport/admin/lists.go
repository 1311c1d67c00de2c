package admin

import (
	"net/http"
	"strconv"

	"innkeeper/transport/control/paging"
)

// pageQuery reads the paging parameters, or refuses the request.
func pageQuery(w http.ResponseWriter, r *http.Request) (q paging.Query, ok bool) {
	q, err := paging.Parse(r.URL.Query())
	if err != nil {
		refuse(w, http.StatusBadRequest, "%v", err)
	}
	return q, err == nil
}

// respondPage writes a page, whose body also has the cursor as next.
func respondPage(w http.ResponseWriter, r *http.Request, body any, next string) {
	paging.Link(w.Header(), r.URL.Query(), next)
	respond(w, http.StatusOK, body)
}

// RulesQuery selects the rules of GET /rules. The zero value selects all. The ID of a rule is APP/RULE.
type RulesQuery struct {
	paging.Query
	App       string
	Unhealthy bool
}

// rules answers GET /rules.
func (h *handler) rules(w http.ResponseWriter, r *http.Request) {
	page, ok := pageQuery(w, r)
	if !ok {
		return
	}
	text := r.URL.Query().Get("unhealthy")
	unhealthy, err := strconv.ParseBool(text)
	if err != nil && text != "" {
		refuse(w, http.StatusBadRequest, "parameter unhealthy is %.40q; it must be true or false", text)
		return
	}
	body, next := h.Rules(r.Context(), RulesQuery{Query: page, App: r.URL.Query().Get("app"), Unhealthy: unhealthy})
	respondPage(w, r, body, next)
}
