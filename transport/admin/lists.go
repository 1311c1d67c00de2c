package admin

import (
	"cmp"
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

// limitOf reads the parameter limit, or refuses the request.
func limitOf(w http.ResponseWriter, r *http.Request, most int) (limit int, ok bool) {
	text := cmp.Or(r.URL.Query().Get("limit"), strconv.Itoa(limitDefault))
	limit, err := strconv.Atoi(text)
	if ok = err == nil && limit >= 1 && limit <= most; !ok {
		refuse(w, http.StatusBadRequest, "parameter limit is %.100q; it must be a whole number from 1 to %d", text, most)
	}
	return limit, ok
}

// respondPage writes a page, whose body also has the cursor as next.
func respondPage(w http.ResponseWriter, r *http.Request, body any, next string) {
	paging.Link(w.Header(), r.URL.Query(), next)
	respond(w, body)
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
