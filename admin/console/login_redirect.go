package console

// A browser without a session is sent to the login form, which says what happened and then leads back to the page.

import (
	"net/http"
	"net/url"
	"strings"

	"ringlog/internal/base/httpguard"
)

// The values of the login form's parameter "ended".
const endedSession, endedBeforeChange = "session", "change"

// loginAddress returns the login form for a request that needs a login. A change is not repeated afterwards: the user
// returns to the page that has its form.
func (c *Console) loginAddress(raw *http.Request) string {
	if raw.Method == http.MethodPost {
		return link("login", "next", referringPage(raw), "ended", endedBeforeChange)
	}
	next, ended := "", ""
	if raw.URL.Path != uiPrefix {
		next = raw.URL.RequestURI()
	}
	if c.web.HasCookie(raw) {
		ended = endedSession
	}
	return link("login", "next", next, "ended", ended)
}

// referringPage returns the address of the page that sent a request, without its host. afterLogin validates it.
func referringPage(raw *http.Request) string {
	page, err := url.Parse(raw.Referer())
	if err != nil || page.Path == "" {
		return ""
	}
	return strings.TrimPrefix(page.RequestURI(), httpguard.Prefix(raw.Context()))
}

// LoginReason tells a user who was logged in why the login form appears.
func (s *screen) LoginReason() string {
	switch s.Param("ended") {
	case endedSession:
		return "Your session has ended. Log in to continue."
	case endedBeforeChange:
		return "Your session has ended, so the change was not made. Log in and submit the form again."
	}
	return ""
}
