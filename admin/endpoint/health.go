package endpoint

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// healthHandler answers with the state in the form that the asker prefers, and with 200 when well says so. Text
// is the default because the first reader is a human with curl.
func healthHandler(options *Options, state func(context.Context) Health, well func(*Health) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), options.RequestTimeout/2)
		defer cancel()
		health := state(ctx)
		writeProbe(w, r, well(&health), health.Sentence, struct {
			Alive    bool           `json:"alive"`
			Ready    bool           `json:"ready"`
			Healthy  bool           `json:"healthy"`
			Sentence string         `json:"sentence"`
			Details  map[string]any `json:"details,omitempty"`
		}{health.Alive, health.Ready, health.Healthy, health.Sentence, health.Details})
	})
}

// writeProbe responds with the sentence, or with details if the request prefers JSON.
func writeProbe(w http.ResponseWriter, r *http.Request, ok bool, sentence string, details any) {
	status := http.StatusOK
	if !ok {
		status = http.StatusServiceUnavailable
	}
	if wantsJSON(r) {
		writeJSON(w, status, details)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	fmt.Fprintln(w, sentence) // an error here means that the client left
}

// wantsJSON follows ?format= first and then the Accept header: JSON when it is named
// and text is not named before it.
func wantsJSON(r *http.Request) bool {
	switch r.URL.Query().Get("format") {
	case "json":
		return true
	case "text":
		return false
	}
	for _, accepted := range strings.Split(r.Header.Get("Accept"), ",") {
		kind, _, _ := strings.Cut(strings.TrimSpace(accepted), ";")
		switch strings.TrimSpace(kind) {
		case "application/json":
			return true
		case "text/plain", "text/*", "text/html":
			return false
		}
	}
	return false
}
