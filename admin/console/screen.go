package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"ringlog/admin/clusterview"
	"ringlog/internal/base/httpguard"
	"ringlog/meta"
)

const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

//go:embed templates assets
var files embed.FS

var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(functions).ParseFS(files, "templates/*.html"))
})

// assetsVersion changes with the assets, so that browsers can cache them for good.
var assetsVersion = sync.OnceValue(func() string {
	hash := sha256.New()
	names, _ := fs.Glob(files, "assets/*") // the pattern is valid
	for _, name := range names {
		content, _ := files.ReadFile(name)
		hash.Write(content)
	}
	return fmt.Sprintf("%.6x", hash.Sum(nil))
})

func serveAsset(w http.ResponseWriter, r *http.Request) {
	if r.URL.RawQuery == assetsVersion() {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	http.ServeFileFS(w, r, files, "assets/"+r.PathValue("name"))
}

// screen is what a template sees.
type screen struct {
	Page    *page
	Data    any // of Page.load; nil after an error
	Error   string
	Status  int
	Node    int32
	Version string
	Notice  notice
	// Request is nil before login.
	Request *request
	form    url.Values
	// submissions is nil before login.
	submissions *submissionLog
	// prefix is the path under which a proxy publishes the port.
	prefix string
}

func (c *Console) newScreen(p *page, r *request) *screen {
	return &screen{Page: p, Request: r, form: r.form, Node: c.Broker().NodeID(), Version: c.Broker().Version(),
		Notice: c.notices.find(r.Principal(), r.text("change")), submissions: c.submissions, prefix: httpguard.Prefix(r.ctx)}
}

// write renders the page. After an error only forms remain, so that the user can correct them.
func (s *screen) write(w http.ResponseWriter, err error) {
	name := s.Page.Name
	if s.Status = statusOf(err); err != nil {
		s.Error = sentence(err)
		hasForm := s.Page.change != nil || s.Page == loginPage || s.Status == http.StatusBadRequest && (name == "records" || name == "planner")
		if errors.Is(err, errOtherSite) {
			name = "continue"
		} else if !hasForm {
			name = "failure"
		}
	} else if s.Notice.DownloadError != "" {
		s.Status = http.StatusConflict // so that "Save link as" does not take the page for the file
	}
	var body bytes.Buffer
	for _, part := range []string{"head", name, "foot"} {
		if err := templates().ExecuteTemplate(&body, part, s); err != nil {
			http.Error(w, "console: "+err.Error(), http.StatusInternalServerError)
			return
		}
	}
	html := withPrefix(body.Bytes(), s.prefix)
	if s.submissions != nil {
		html = s.submissions.addTokens(html, s.Node)
	}
	w.Header().Set("Content-Security-Policy", contentPolicy)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(s.Status)
	_, _ = w.Write(html) // fails only if the client has left
}

// withPrefix changes the addresses in a page. Users' text cannot match, because its quotes are escaped.
func withPrefix(html []byte, prefix string) []byte {
	if prefix == "" {
		return html
	}
	for _, attribute := range []string{` href="`, ` src="`, ` action="`, ` formaction="`} {
		html = bytes.ReplaceAll(html, []byte(attribute+"/"), []byte(attribute+prefix+"/"))
	}
	return html
}

// sentence drops the name of the package that an error comes from.
func sentence(err error) string {
	text := err.Error()
	for _, prefix := range []string{"security: ", "meta: ", "broker: ", "group: ", "record: "} {
		text = strings.TrimPrefix(text, prefix)
	}
	if word, _, _ := strings.Cut(text, " "); strings.Trim(word, "abcdefghijklmnopqrstuvwxyz") == "" && word != "" {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return strings.TrimSuffix(text, ".") + "."
}

// Param returns a parameter of the request.
func (s *screen) Param(name string) string { return s.form.Get(name) }

// Flag reports whether a switch is true.
func (s *screen) Flag(name string) bool { return s.Param(name) == "true" }

// ParamList returns all values of a parameter, separated by blanks.
func (s *screen) ParamList(name string) string { return strings.Join(s.form[name], " ") }

// With returns the address of this page with some parameters replaced.
func (s *screen) With(pairs ...any) string {
	return withParameters(uiPrefix+s.Page.Name, s.shared(), pairs...)
}

// shared returns the parameters that belong in a link to this page.
func (s *screen) shared() url.Values {
	values := url.Values{}
	maps.Copy(values, s.form)
	maps.DeleteFunc(values, func(name string, value []string) bool {
		return screenParameters.Has(name) || value[0] == ""
	})
	return values
}

// JSON returns the address of this page's data, or "".
func (s *screen) JSON() string {
	if s.Data == nil || s.Request == nil {
		return ""
	}
	return withParameters(apiPrefix+s.Page.Name, parametersByPage[s.Page.Name].load.Select(s.shared()))
}

// Done confirms the change that led here.
func (s *screen) Done() string {
	for _, p := range pages {
		if p.Name == s.Param("done") {
			if s.Param("unverified") != "" {
				return p.done + " Some letters could be matched only by offset. If a log has lost its end since they were written, check their jobs."
			}
			if s.Flag("created") {
				return "A new user was created."
			}
			return p.done
		}
	}
	return ""
}

// Missing lists the nodes whose data the page lacks.
func (s *screen) Missing() []clusterview.Missing {
	if s.Request == nil || s.Page.Name == "overview" { // which lists them as problems
		return nil
	}
	return s.Request.missing
}

// May reports whether the user may apply an operation, by its Kafka name, to a topic.
func (s *screen) May(operation, topic string) bool {
	for op := meta.OpRead; op <= meta.OpIdempotentWrite; op++ {
		if op.String() == operation {
			return s.Request.Allows(op, meta.ACLTopic, topic)
		}
	}
	return false
}

// TopicNames are suggestions for a topic field.
func (s *screen) TopicNames() (names []string) {
	const namesMax = 500
	for topic := range s.Request.image.Topics() {
		if !topic.Internal && s.Request.seesTopic(topic.Name) {
			if names = append(names, topic.Name); len(names) == namesMax {
				break
			}
		}
	}
	return names
}

// tab is a link in a navigation bar.
type tab struct {
	Name, Label, Address string
	Current              bool
}

// Key follows "g" in the tab's keyboard shortcut.
func (t tab) Key() string { return t.Name[:1] }

// Sections is the main navigation.
func (s *screen) Sections() (tabs []tab) {
	cluster, access, maintenance := s.Request.seesCluster(), "transactions", "salvage"
	if cluster {
		access, maintenance = "users", "reassignments"
	}
	for _, section := range [][3]string{{"overview", "Overview"}, {"topics", "Topics"}, {"groups", "Groups"}, {"records", "Records"},
		{"schemas", "Schemas"}, {"latency", "Latency"}, {"planner", "Planner"}, {"changes", "Changes", "create-topic"},
		{"maintenance", "Maintenance", maintenance}, {"access", "Access", access}} {
		if name := section[0]; cluster || name != "overview" && name != "latency" {
			tabs = append(tabs, tab{name, section[1], link(cmp.Or(section[2], name)), name == s.Page.Section})
		}
	}
	return tabs
}

// Tabs links to pages, and passes the topic on to those that take one.
func (s *screen) Tabs(names ...string) (tabs []tab) {
	for _, name := range names {
		for _, p := range pages {
			if p.Name == name {
				address := link(name)
				if parametersByPage[name].screen().Has("topic") {
					address = link(name, "topic", s.Param("topic"))
				}
				tabs = append(tabs, tab{name, p.Title, address, p == s.Page})
			}
		}
	}
	return tabs
}

// Windows links to the periods of the plots.
func (s *screen) Windows() (tabs []tab) {
	for _, w := range [][2]string{{"5m", "5 min"}, {"15m", "15 min"}, {"", "1 h"}} {
		tabs = append(tabs, tab{Label: w[1], Address: s.With("window", w[0]), Current: s.Param("window") == w[0]})
	}
	return tabs
}

// heading is the title of a sortable column.
type heading struct{ Label, Address, Class, Order string }

// Column returns the heading of a column of a listing. Names sort ascending at first, and figures descending.
func (s *screen) Column(l listing, key, label, class string) heading {
	h, next := heading{Label: label, Class: class}, key
	switch {
	case l.Sort == key:
		h.Order, next = "ascending", "-"+key
	case l.Sort == "-"+key:
		h.Order = "descending"
	case strings.Contains(class, "num"):
		next = "-" + key
	}
	h.Address = s.With("sort", next, "page", "")
	return h
}
