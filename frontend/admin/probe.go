package admin

import (
	"context"
	"net/http"
)

// Probe is a health check with its own path, which responds with 200 or 503 and the reason.
type Probe struct {
	// Path begins with a slash.
	Path string
	// Check returns a one-line description if the probe passes, and else why it fails. It returns when ctx ends.
	Check func(ctx context.Context) (string, error)
}

func probeHandler(options *Options, probe Probe) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), options.RequestTimeout/2)
		defer cancel()
		sentence, err := probe.Check(ctx)
		if err != nil {
			sentence = err.Error()
		}
		writeProbe(w, r, err == nil, sentence, struct {
			OK       bool   `json:"ok"`
			Sentence string `json:"sentence"`
		}{err == nil, sentence})
	})
}
