package endpoint

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"ringlog/internal/base/params"
)

// Errors by which a Resource says what was wrong. Any other is 503: the broker cannot tell now.
var (
	// ErrNotFound is answered by 404.
	ErrNotFound = errors.New("not found")
	// ErrBadQuestion is answered by 400.
	ErrBadQuestion = errors.New("not understood")
)

// How many entries a list has when nothing is said, and at most.
const (
	EntriesDefault = 100
	EntriesMax     = 1000
)

// ListParameters select a page of a list.
var ListParameters = params.Texts("after", "limit")

// Resource is one path of the JSON API, which is for the command line and scripts: it is read only, and
// its names stay.
type Resource struct {
	// Name is what stands behind /v1/.
	Name string
	// Get answers a question. What it returns is encoded as JSON. It returns soon, at the latest when ctx ends, and its
	// size is bounded.
	Get func(ctx context.Context, question Question) (any, error)
	// Parameters are those that Get reads. Any other is rejected.
	Parameters params.Set
	// Costly says that Get does enough work to be abused. A browser must then show that no other site sent the request.
	Costly bool
	// Public says that the response names no topic or group, so that Anonymous requests may get it.
	Public bool
}

// Question is what somebody wants to know of a Resource.
type Question struct {
	values url.Values
	// After is the last entry that the asker has of a list, or "": what comes behind it is asked for.
	After string
	// Limit is how many entries are wanted at most, from 1 to EntriesMax.
	Limit int
}

// Value returns a parameter of the question, or "".
func (q *Question) Value(name string) string { return q.values.Get(name) }

// newQuestion reads the parameters of a request.
func newQuestion(resource *Resource, r *http.Request) (Question, error) {
	values, err := resource.Parameters.Parse(r)
	if err != nil {
		return Question{}, fmt.Errorf("%w: %w", ErrBadQuestion, err)
	}
	q := Question{values: values, After: values.Get("after"), Limit: EntriesDefault}
	if text := values.Get("limit"); text != "" {
		limit, err := strconv.Atoi(text)
		if err != nil || limit < 1 || limit > EntriesMax {
			return q, fmt.Errorf("%w: limit is %q, not a number from 1 to %d", ErrBadQuestion, text, EntriesMax)
		}
		q.Limit = limit
	}
	return q, nil
}

// resourceHandler answers in JSON, errors too.
func resourceHandler(options *Options, resource *Resource) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), options.RequestTimeout/2)
		defer cancel()
		question, err := newQuestion(resource, r)
		var answer any
		if err == nil {
			answer, err = resource.Get(ctx, question)
		}
		status := http.StatusOK
		switch {
		case errors.Is(err, ErrBadQuestion):
			status = http.StatusBadRequest
		case errors.Is(err, ErrNotFound):
			status = http.StatusNotFound
		case err != nil:
			status = http.StatusServiceUnavailable
		}
		if err != nil {
			answer = failed(err)
		}
		writeJSON(w, status, answer)
	})
}

// taking rejects a request with any other parameter.
func taking(parameters params.Set, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		values, err := parameters.Parse(r)
		if format := values.Get("format"); err == nil && format != "" && format != "json" && format != "text" {
			err = fmt.Errorf("format must be json or text, not %.40q", format)
		}
		if err != nil {
			writeJSON(w, http.StatusBadRequest, failed(err))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// failed is what an error looks like in JSON.
func failed(err error) any {
	return struct {
		Error string `json:"error"`
	}{err.Error()}
}

// indexHandler lists the paths that are served, for whoever has only the address.
func indexHandler(options *Options) http.Handler {
	index := struct {
		Paths []string `json:"paths"`
	}{[]string{"/metrics", "/livez", "/readyz", "/healthz"}}
	for _, probe := range options.Probes {
		index.Paths = append(index.Paths, probe.Path)
	}
	for i := range options.Resources {
		index.Paths = append(index.Paths, "/v1/"+options.Resources[i].Name)
	}
	for _, route := range options.Routes {
		if path := route.path(); (path == consolePath || strings.HasPrefix(path, "/v1/")) && !slices.Contains(index.Paths, path) {
			index.Paths = append(index.Paths, path)
		}
	}
	if options.Profiling {
		index.Paths = append(index.Paths, profilesPath)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, index) })
}

// writeJSON sends a value. That it cannot be encoded is a fault of ours.
func writeJSON(w http.ResponseWriter, status int, value any) {
	body, err := json.Marshal(value)
	if err != nil {
		http.Error(w, fmt.Sprintf("admin: %v", err), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(append(body, '\n')) // an error here means that the asker left
}
