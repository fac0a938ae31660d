package console

import (
	"net/http"

	"ringlog/frontend/security"
	"ringlog/internal/base/httpguard"
)

// downloadPages has the page that offers each download.
var downloadPages = map[string]string{
	apiPrefix + "record-data":    "record",
	apiPrefix + "records-export": "records",
	apiPrefix + "export-salvage": "salvage",
}

// rejectDownload reports a download that has not started, on its page if it has one.
func (c *Console) rejectDownload(w http.ResponseWriter, raw *http.Request, err error) {
	address, found := downloadPage(raw)
	if !found {
		rejectJSON(w, raw, err)
		return
	}
	principal := security.CallerOf(raw.Context()).Principal()
	http.Redirect(w, raw, c.withNotice(address, principal, "download", notice{DownloadError: sentence(err)}), http.StatusSeeOther)
}

// rejectDownloadLogin leaves it to the page of a download to ask for a login.
func rejectDownloadLogin(w http.ResponseWriter, raw *http.Request, err error) {
	address, found := downloadPage(raw)
	if !found {
		rejectJSON(w, raw, err)
		return
	}
	http.Redirect(w, raw, address, http.StatusSeeOther)
}

// downloadPage returns the page on which a browser has followed the link of a download. An error in JSON would replace it.
func downloadPage(raw *http.Request) (address string, found bool) {
	if !httpguard.FromBrowser(raw) || !httpguard.Navigation(raw) || !httpguard.SameOrigin(raw) {
		return "", false
	}
	name := downloadPages[raw.URL.Path]
	return withParameters(link(name), parametersByPage[name].load.Select(raw.URL.Query())), true
}
