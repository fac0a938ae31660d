package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/internal/base/params"
	"ringlog/meta"
)

// request is one authenticated HTTP request.
type request struct {
	*security.Caller
	console     *Console
	ctx         context.Context
	form        url.Values
	posted      url.Values // the part of form that is not from the address
	image       *meta.Image
	peerTimeout time.Duration
	results     resultMemory
	// polled is set if a page's script has sent the request, and no user waits for it.
	polled bool
	// UnconfirmedDeletion is the command of a form that was not applied because it deletes records.
	UnconfirmedDeletion commandLine

	mu      sync.Mutex
	missing []clusterview.Missing // nodes whose data the response lacks, by id
}

// begin parses a request. The caller calls end, also after an error.
func (c *Console) begin(w http.ResponseWriter, raw *http.Request) (r *request, end context.CancelFunc, err error) {
	total, perPeer := requestTimeout, peerTimeout
	if raw.Method == http.MethodPost && http.NewResponseController(w).SetWriteDeadline(time.Now().Add(changeTimeout+peerTimeout)) == nil {
		total, perPeer = changeTimeout, changeTimeout
	}
	ctx, cancel := context.WithTimeout(raw.Context(), total)
	if err = raw.ParseForm(); err != nil {
		err = invalid("malformed or oversized parameters: %v", err)
	} else if kind := raw.Header.Get("Content-Type"); raw.Method == http.MethodPost && raw.ContentLength != 0 && !strings.HasPrefix(kind, "application/x-www-form-urlencoded") {
		err = invalid("send the parameters as application/x-www-form-urlencoded")
	} else if rejected := cmp.Or(params.CheckBody(raw), parametersOf(raw.Method, raw.URL.Path).Check(raw.Form)); rejected != nil {
		err = invalid("%v", rejected)
	}
	r = &request{console: c, Caller: security.CallerOf(ctx), ctx: ctx, form: raw.Form, peerTimeout: perPeer, image: c.Broker().Image(), missing: []clusterview.Missing{}}
	r.results.memory, r.posted = c.pageMemory, raw.PostForm
	r.polled = raw.Header.Get(security.PollHeader) != ""
	return r, func() { cancel(); r.results.release() }, err
}

func (r *request) note(missing []clusterview.Missing) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range missing {
		if i, found := slices.BinarySearchFunc(r.missing, m, func(a, b clusterview.Missing) int { return cmp.Compare(a.Node, b.Node) }); !found {
			r.missing = slices.Insert(r.missing, i, m)
		}
	}
}

// gather runs a call of the cluster view and keeps its result. The calls of one group run concurrently, so a node
// that hangs costs its timeout once.
func gather[T any](calls *sync.WaitGroup, r *request, result *T, call func(context.Context) (T, []clusterview.Missing)) {
	calls.Go(func() {
		var missing []clusterview.Missing
		*result, missing = call(r.ctx)
		r.note(missing)
	})
}

// text returns a parameter without surrounding blanks.
func (r *request) text(name string) string { return strings.TrimSpace(r.form.Get(name)) }

func (r *request) flag(name string) bool { return r.form.Get(name) == "true" }

// integer returns a parameter from low to high, or fallback if it is absent.
func (r *request) integer(name string, fallback, low, high int64) (int64, error) {
	text := r.text(name)
	if text == "" {
		return fallback, nil
	}
	value, err := strconv.ParseInt(text, 10, 64)
	if err != nil || value < low || value > high {
		return 0, invalid("%s must be a whole number from %d to %d, not %.40q", name, low, high, text)
	}
	return value, nil
}

// lines returns the lines of a parameter that are not blank, as name and value.
func (r *request) lines(parameter string) (pairs [][2]string, err error) {
	for line := range strings.Lines(strings.Join(r.form[parameter], "\n")) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		name, value, found := strings.Cut(line, "=")
		if !found {
			return nil, invalid("%s: %.60q is not name=value", parameter, line)
		}
		pairs = append(pairs, [2]string{strings.TrimSpace(name), strings.TrimSpace(value)})
	}
	return pairs, nil
}

func (r *request) seesTopic(name string) bool { return r.Allows(meta.OpDescribe, meta.ACLTopic, name) }
func (r *request) seesGroup(id string) bool   { return r.Allows(meta.OpDescribe, meta.ACLGroup, id) }
func (r *request) seesCluster() bool {
	return r.Allows(meta.OpDescribe, meta.ACLCluster, meta.ClusterResourceName)
}

// require authorizes and audits an operation, and names it in the error.
func (r *request) require(op meta.Operation, resource meta.ACLResource, name string) error {
	return r.Explain(r.Authorize(op, resource, name), op, resource, name)
}

func (r *request) requireCluster(op meta.Operation) error {
	return r.require(op, meta.ACLCluster, meta.ClusterResourceName)
}

func (r *request) topicName() (name string, err error) {
	if name = r.text("topic"); name == "" {
		err = invalid("topic is required")
	}
	return name, err
}

// requireTopic authorizes before it looks the topic up, so that a denial does not reveal whether it exists.
func (c *Console) requireTopic(r *request, op meta.Operation) (*broker.Topic, error) {
	name, err := r.topicName()
	if err == nil {
		err = r.require(op, meta.ACLTopic, name)
	}
	if err != nil {
		return nil, err
	}
	return c.findTopic(name)
}

func (c *Console) findTopic(name string) (*broker.Topic, error) {
	topic, err := c.Broker().Topic([]byte(name))
	if errors.Is(err, broker.ErrUnknownTopic) {
		return nil, notFound("there is no topic %q", printable(name))
	}
	return topic, err
}

// window returns the period of the plots. It is shortened to what has a history, for finer steps.
func (c *Console) window(r *request) (time.Duration, error) {
	window, err := time.ParseDuration(cmp.Or(r.text("window"), "1h"))
	if err != nil || window < time.Minute || window > time.Hour {
		return 0, invalid("window must be a duration from 1m to 1h")
	}
	brokers, missing := c.View.Brokers(r.ctx)
	r.note(missing)
	uptime := min(max(time.Since(c.View.HistoryStart()), 0), window)
	for i := range brokers {
		uptime = max(uptime, time.Since(brokers[i].StartedAt))
	}
	return min(window, uptime.Truncate(time.Minute)+time.Minute), nil
}

// failure is an error with its HTTP status.
type failure struct {
	status int
	text   string
}

func (f *failure) Error() string { return f.text }

func invalid(format string, arguments ...any) error {
	return &failure{http.StatusBadRequest, fmt.Sprintf(format, arguments...)}
}

func notFound(format string, arguments ...any) error {
	return &failure{http.StatusNotFound, fmt.Sprintf(format, arguments...)}
}

func conflict(format string, arguments ...any) error {
	return &failure{http.StatusConflict, fmt.Sprintf(format, arguments...)}
}

// moved is the address of the page that has what a request asks for.
type moved string

func (m moved) Error() string { return "see " + apiPrefix + strings.TrimPrefix(string(m), uiPrefix) }

// statusOf takes an unknown error to mean that the cluster cannot respond now.
func statusOf(err error) int {
	if f, is := errors.AsType[*failure](err); is {
		return f.status
	}
	if _, is := errors.AsType[moved](err); is {
		return http.StatusNotFound
	}
	if errors.Is(err, meta.ErrNotFinalized) {
		return http.StatusConflict
	}
	if err == nil {
		return http.StatusOK
	}
	if status := security.HTTPStatus(err); status != http.StatusInternalServerError {
		return status
	}
	return http.StatusServiceUnavailable
}
