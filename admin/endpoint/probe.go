package endpoint

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"ringlog/internal/base/pacing"
)

const (
	// probeWaitMax and probeWaitersMax keep waiting requests, which need no login, from holding the port's connections.
	probeWaitMax    = time.Hour
	probeWaitersMax = 4
	probeInterval   = 500 * time.Millisecond
)

// Probe is a health check with its own path, which responds with 200 or 503 and the reason.
type Probe struct {
	// Path begins with a slash.
	Path string
	// Check returns a one-line description if the probe passes, and else why it fails. It returns when ctx ends.
	Check func(ctx context.Context) (string, error)
	// BeginWait, if set, is called for a request with ?wait=DURATION. The request repeats the returned check for that
	// long, until it passes, and does not use Check.
	BeginWait func() func(ctx context.Context) (string, error)
}

func probeHandler(options *Options, probe Probe) http.Handler {
	runner := probeRunner{probe, options.RequestTimeout, make(chan struct{}, probeWaitersMax)}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sentence, err := runner.run(w, r)
		if err != nil {
			sentence = err.Error()
		}
		writeProbe(w, r, err == nil, sentence, struct {
			OK       bool   `json:"ok"`
			Sentence string `json:"sentence"`
		}{err == nil, sentence})
	})
}

type probeRunner struct {
	Probe
	requestTimeout time.Duration
	waiters        chan struct{}
}

func (p probeRunner) run(w http.ResponseWriter, r *http.Request) (string, error) {
	text := r.URL.Query().Get("wait")
	if p.BeginWait == nil || text == "" {
		return checkWithin(r.Context(), p.Check, p.requestTimeout/2)
	}
	wait, err := time.ParseDuration(text)
	if err != nil || wait < 0 {
		return "", fmt.Errorf("wait=%q is not a duration such as 90s", text)
	}
	wait = min(wait, probeWaitMax)
	select {
	case p.waiters <- struct{}{}:
		defer func() { <-p.waiters }()
	default:
		return "", errors.New("too many requests are waiting")
	}
	// Without the later deadline the client still waits, and only misses the response.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + p.requestTimeout))
	end := time.Now().Add(wait)
	return Await(r.Context(), p.BeginWait(), p.requestTimeout/2, func() time.Time { return end })
}

// Await repeats a check, each time for at most timeout, until it passes or the deadline has come. It checks at least once.
func Await(ctx context.Context, check func(context.Context) (string, error), timeout time.Duration, deadline func() time.Time) (string, error) {
	for {
		sentence, err := checkWithin(ctx, check, timeout)
		if err == nil || !time.Now().Before(deadline()) {
			return sentence, err
		}
		if pacing.Sleep(ctx, probeInterval) != nil {
			return "", err
		}
	}
}

func checkWithin(ctx context.Context, check func(context.Context) (string, error), timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return check(ctx)
}
