package rest

import (
	"net/http"
	"net/url"

	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/internal/queryparams"
)

var (
	statsParameters = []string{"unit", "start", "end", "limit", "direction"}
	// implicitParameters are added by SDKs and by the links between pages.
	implicitParameters = []string{"by", "begin"}
)

// statsAPI authorizes requests for usage statistics.
type statsAPI struct{ *call }

// stats serves GET /stats: what the app had open and did, per minute or a longer unit.
func (c statsAPI) stats() *errcode.Error {
	id, err := c.identify(c.r, c.query)
	if err != nil {
		return err
	}
	if !id.Capability.AllowsEverywhere(auth.Stats) {
		return auth.Denied(auth.Stats, "*")
	}
	if late := c.cfg.Standing().Current(); late != nil {
		return late
	}
	queryparams.Warn(c.w.Header(), c.query, statsParameters, implicitParameters...)
	link := func(rel string, q url.Values) { c.link(rel, "stats", q) }
	page, failure := c.cfg.Stats(id.App, c.query, c.version, c.cfg.Keys.Clock.Now().UnixMilli(), link)
	if failure != nil {
		return c.backendError("read stats", failure)
	}
	return c.replyDocument(http.StatusOK, page)
}

// addStats serves POST /stats: intervals that the test of a client wants to read back.
func (c statsAPI) addStats() *errcode.Error {
	id, err := c.identify(c.r, c.query)
	switch {
	case err != nil:
		return err
	case id.Token != nil:
		return errcode.Errorf(errcode.BasicOnly, "creating test statistics requires an API key, not a token")
	case !id.Capability.AllowsEverywhere(auth.Stats):
		return auth.Denied(auth.Stats, "*")
	}
	text, err := c.document()
	if err != nil {
		return err
	}
	if failure := c.cfg.Fixtures(c.r.Context(), id.App, text); failure != nil {
		return c.backendError("keep stats", failure)
	}
	return c.replyDocument(http.StatusCreated, []struct{}{})
}
