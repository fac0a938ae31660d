package console

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"ringlog/admin/clusterview"
	"ringlog/frontend/security"
	"ringlog/internal/base/httpguard"
)

// serveJSON responds with the data of a page or the outcome of a change.
func (c *Console) serveJSON(load func(*Console, *request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, raw *http.Request) {
		r, end, err := c.begin(w, raw)
		defer end()
		var data any
		if err == nil {
			data, err = load(c, r)
		}
		if err != nil {
			rejectJSON(w, raw, err)
			return
		}
		writeJSON(w, http.StatusOK, struct {
			Data    any                   `json:"data"`
			Missing []clusterview.Missing `json:"missing"`
		}{data, r.missing})
	}
}

func rejectJSON(w http.ResponseWriter, _ *http.Request, err error) {
	writeJSON(w, statusOf(err), map[string]string{"error": err.Error()})
}

func writeJSON(w http.ResponseWriter, status int, value any) {
	body, err := json.Marshal(value)
	if err != nil {
		http.Error(w, "console: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // fails only if the client has left
}

func (c *Console) showPage(p *page) http.HandlerFunc {
	return func(w http.ResponseWriter, raw *http.Request) {
		r, end, err := c.begin(w, raw)
		defer end()
		w.Header().Set(refreshHeader, refreshFactor(c.Broker().BackgroundPace()))
		s := c.newScreen(p, r)
		if err == nil && p.load != nil {
			s.Data, err = p.load(c, r)
		}
		if to, is := errors.AsType[moved](err); is {
			http.Redirect(w, raw, string(to), http.StatusSeeOther)
			return
		}
		s.write(w, err)
	}
}

// submitPage applies a change and redirects to its result, or shows the form again with the error.
func (c *Console) submitPage(p *page) http.HandlerFunc {
	return func(w http.ResponseWriter, raw *http.Request) {
		r, end, err := c.begin(w, raw)
		defer end()
		if err == nil && p.deletes != nil {
			err = c.confirmDeletion(p, r, string(p.command(r)), "Correct the form, or accept the deletion below")
		}
		var result submitted
		var repeated bool
		if err == nil {
			result, repeated = c.applyOnce(p, r)
			err = result.err()
		}
		if err != nil {
			c.screenAfterFailure(p, r, raw).write(w, err)
			return
		}
		http.Redirect(w, raw, c.withNotice(result.Next, r.Principal(), p.Name, notice{Command: result.Command, Repeated: repeated}), http.StatusSeeOther)
	}
}

// screenAfterFailure loads a page that lists what its form changes, with the parameters of the form's address.
func (c *Console) screenAfterFailure(p *page, r *request, raw *http.Request) *screen {
	if !p.reloads {
		return c.newScreen(p, r)
	}
	ctx, cancel := context.WithTimeout(raw.Context(), requestTimeout) // the change has ended r.ctx
	defer cancel()
	r.ctx, r.form, r.peerTimeout = ctx, raw.URL.Query(), peerTimeout
	s := c.newScreen(p, r)
	s.Data, _ = p.load(c, r) // the error of the change matters more
	return s
}

// withNotice adds to a page's address what led there, and the id of a notice about that.
func (c *Console) withNotice(address, principal, done string, n notice) string {
	separator := "?"
	if strings.Contains(address, "?") {
		separator = "&"
	}
	return address + separator + "done=" + done + "&change=" + c.notices.add(principal, n)
}

// home leads to the first page that the user may see.
func (c *Console) home(w http.ResponseWriter, raw *http.Request) {
	r, end, _ := c.begin(w, raw) // it takes no parameters
	defer end()
	switch {
	case raw.URL.Path != uiPrefix:
		c.newScreen(&page{Title: "Not found"}, r).write(w, notFound("there is no such page"))
	case r.seesCluster():
		http.Redirect(w, raw, link("overview"), http.StatusSeeOther)
	default:
		http.Redirect(w, raw, link("topics"), http.StatusSeeOther)
	}
}

// rejectBrowser leads to the login form, or says why the console is unavailable.
func (c *Console) rejectBrowser(w http.ResponseWriter, raw *http.Request, err error) {
	if !errors.Is(err, security.ErrLoginRequired) {
		c.loginScreen(raw).write(w, err)
		return
	}
	http.Redirect(w, raw, c.loginAddress(raw), http.StatusSeeOther)
}

var loginPage = &page{Name: "login", Title: "Log in"}

// loginScreen has the login methods as its data, unless a login is impossible now.
func (c *Console) loginScreen(raw *http.Request) *screen {
	s := &screen{Page: loginPage, form: raw.Form, prefix: httpguard.Prefix(raw.Context())}
	if c.web.Available(raw) == nil {
		s.Data = c.web.Methods()
	}
	return s
}

func (c *Console) showLogin(w http.ResponseWriter, raw *http.Request) {
	next := afterLogin(raw.FormValue("next"))
	if c.web.Methods() == (security.LoginMethods{}) {
		http.Redirect(w, raw, next, http.StatusSeeOther)
		return
	}
	c.loginScreen(raw).write(w, c.web.Available(raw))
}

func (c *Console) login(w http.ResponseWriter, raw *http.Request) {
	token := strings.TrimPrefix(strings.TrimSpace(raw.PostFormValue("token")), "Bearer ")
	with := security.Credentials{User: raw.PostFormValue("user"), Password: raw.PostFormValue("password"), Token: token}
	next := afterLogin(raw.FormValue("next"))
	if err := c.web.Login(w, raw, with); err != nil {
		c.loginScreen(raw).write(w, err)
		return
	}
	http.Redirect(w, raw, next, http.StatusSeeOther)
}

func (c *Console) logout(w http.ResponseWriter, raw *http.Request) {
	c.web.Logout(w, raw)
	http.Redirect(w, raw, link("login"), http.StatusSeeOther)
}

// afterLogin returns next if it is a page of the console. Anything else could lead to another site.
func afterLogin(next string) string {
	path, _, _ := strings.Cut(next, "?")
	for _, p := range pages {
		if path == uiPrefix+p.Name {
			return next
		}
	}
	return uiPrefix
}
