package console

import (
	"net/http"

	"ringlog/internal/base/httpguard"
)

var errOtherSite error = &failure{http.StatusForbidden, "this request reads records and may come from another site"}

// ownSiteOnly calls otherwise for a browser's request, unless the user or a page of the console caused it. Without
// parameters nothing is read.
func ownSiteOnly(next, otherwise http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, raw *http.Request) {
		if raw.URL.RawQuery != "" && httpguard.FromBrowser(raw) && !httpguard.SameOrigin(raw) {
			otherwise(w, raw)
			return
		}
		next(w, raw)
	}
}

func rejectOtherSite(w http.ResponseWriter, raw *http.Request) { rejectJSON(w, raw, errOtherSite) }

// askToContinue shows a link to the requested page.
func (c *Console) askToContinue(p *page) http.HandlerFunc {
	return func(w http.ResponseWriter, raw *http.Request) {
		r, end, _ := c.begin(w, raw) // the page itself reports malformed parameters
		defer end()
		c.newScreen(p, r).write(w, errOtherSite)
	}
}
