package console

// A form is applied once, however often the browser sends it, and to whichever brokers. Each rendered form gets a token,
// NODE-SERIAL. The broker that receives the form claims it at the token's node, applies it, and reports the result there.
// That node remembers its latest submissions by user, page and parameters, which include the token. An equal request waits
// for the first one and gets its result. An edited form differs, so it is another change.
//
// A form may have been applied if its node does not respond, or if its token is not newer than the node's start or a
// submission that the node has forgotten. That form is shown again with a new token. Requests without a token, as on the
// JSON routes, always run.

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"regexp"
	"sync"
)

const (
	submissionParameter = "submission"
	submissionsMax      = 256
)

const checkBeforeResending = "If you sent it before, check whether that took effect. Otherwise submit it again"

var (
	errFormExpired    = conflict("this form is older than the broker's record of changes, for example after a restart, so it was not applied now. " + checkBeforeResending)
	errOutcomeUnknown = &failure{http.StatusServiceUnavailable, "this form was sent before, and its result is unknown; check whether it took effect"}
)

// submissionKey is a digest of the user, the page and the parameters.
type submissionKey [sha256.Size]byte

// submitted is the result of a change.
type submitted struct {
	// Next is the page that shows it.
	Next    string      `json:"next,omitempty"`
	Command commandLine `json:"command,omitempty"`
	// Status and Error describe a failure.
	Status int    `json:"status,omitempty"`
	Error  string `json:"error,omitempty"`
}

func failedSubmission(err error) submitted {
	return submitted{Status: statusOf(err), Error: err.Error()}
}

func (s submitted) err() error {
	if s.Status == 0 {
		return nil
	}
	return &failure{s.Status, s.Error}
}

// formClaim asks the node that rendered a form for the right to apply it.
type formClaim struct {
	Key    submissionKey `json:"key"`
	Serial int64         `json:"serial"`
}

type claimResponse struct {
	// Granted obliges the caller to send a formResult. Otherwise Result is what the user sees.
	Granted  bool      `json:"granted,omitempty"`
	Repeated bool      `json:"repeated,omitempty"`
	Result   submitted `json:"result"`
}

// formResult ends a claim.
type formResult struct {
	Key    submissionKey `json:"key"`
	Result submitted     `json:"result"`
}

type submission struct {
	formClaim
	// done is closed once result is set.
	done   chan struct{}
	result *submitted
	// rejected lets an equal request run again, because the first changed nothing.
	rejected bool
}

// submissionLog issues tokens and remembers the latest submissions.
type submissionLog struct {
	mu sync.Mutex
	// issued is the last serial, and forgotten the highest one whose submission may be missing from entries.
	issued, forgotten int64
	entries           [submissionsMax]*submission
	next              int
}

// newSubmissionLog takes a number above the serials of the broker's earlier processes.
func newSubmissionLog(start int64) *submissionLog {
	return &submissionLog{issued: start, forgotten: start}
}

var changeFormTag = regexp.MustCompile(`<form method="post"[^>]*>`)

// addTokens gives each form of a page its token. Users' text cannot match, because it is escaped.
func (l *submissionLog) addTokens(html []byte, node int32) []byte {
	l.mu.Lock()
	l.issued++
	serial := l.issued
	l.mu.Unlock()
	return changeFormTag.ReplaceAll(html, fmt.Appendf(nil, `$0<input type="hidden" name="%s" value="%d-%d">`, submissionParameter, node, serial))
}

// find returns the submission with a key that is running or may have changed something. The caller holds mu.
func (l *submissionLog) find(key submissionKey) *submission {
	for _, s := range l.entries {
		if s != nil && s.Key == key && !s.rejected {
			return s
		}
	}
	return nil
}

// begin returns the earlier submission with the claim's key. If there is none, it records the claim and returns nil.
func (l *submissionLog) begin(claim formClaim) (earlier *submission, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if earlier := l.find(claim.Key); earlier != nil {
		return earlier, nil
	}
	if claim.Serial <= l.forgotten || claim.Serial > l.issued {
		return nil, errFormExpired
	}
	if oldest := l.entries[l.next]; oldest != nil && !oldest.rejected {
		l.forgotten = max(l.forgotten, oldest.Serial)
	}
	l.entries[l.next] = &submission{formClaim: claim, done: make(chan struct{})}
	l.next = (l.next + 1) % submissionsMax
	return nil, nil
}

func (l *submissionLog) serveClaim(ctx context.Context, claim formClaim) (claimResponse, error) {
	earlier, err := l.begin(claim)
	switch {
	case err != nil:
		return claimResponse{Result: failedSubmission(err)}, nil
	case earlier != nil:
		return claimResponse{Repeated: true, Result: earlier.wait(ctx)}, nil
	}
	return claimResponse{Granted: true}, nil
}

// serveResult keeps an error only if the change may have been made: after a timeout, or in part before a conflict.
func (l *submissionLog) serveResult(_ context.Context, report formResult) (struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.find(report.Key); s != nil && s.result == nil {
		status := report.Result.Status
		s.result = &report.Result
		s.rejected = status != 0 && status != http.StatusConflict && status < http.StatusInternalServerError
		close(s.done)
	}
	return struct{}{}, nil
}

func (s *submission) wait(ctx context.Context) submitted {
	select {
	case <-s.done:
		result := *s.result
		if result.Status != 0 {
			result.Error += " (from the first time that this form was sent; it was not applied again)"
		}
		return result
	case <-ctx.Done():
		return failedSubmission(errOutcomeUnknown)
	}
}

// applyOnce makes the page's change, unless an equal request has made it or is making it.
func (c *Console) applyOnce(p *page, r *request) (result submitted, repeated bool) {
	text := r.text(submissionParameter)
	if text == "" {
		return c.applyForm(p, r), false
	}
	var node int32
	claim := formClaim{Key: sha256.Sum256(fmt.Appendf(nil, "%q %s %s", r.Principal(), p.Name, r.form.Encode()))}
	if _, err := fmt.Sscanf(text, "%d-%d", &node, &claim.Serial); err != nil { // forms.js may append a suffix
		return failedSubmission(invalid("%s is malformed", submissionParameter)), false
	}
	// A browser drops its first request when it sends the second, which must interrupt neither the claim nor the change.
	deadline, _ := r.ctx.Deadline()
	ctx, cancel := context.WithDeadline(context.WithoutCancel(r.ctx), deadline)
	defer cancel()
	r.ctx = ctx
	response, err := c.claimQuery.On(ctx, node, claim)
	if err != nil {
		return failedSubmission(conflict("this form comes from broker %d, which cannot tell whether it was sent before (%v), so it was not applied now. %s", node, err, checkBeforeResending)), false
	}
	if !response.Granted {
		return response.Result, response.Repeated
	}
	result = failedSubmission(errOutcomeUnknown) // after a panic
	defer func() {
		// If this fails, the claim stays, so an equal request does not run either.
		_, _ = c.resultQuery.On(context.WithoutCancel(ctx), node, formResult{claim.Key, result})
	}()
	return c.applyForm(p, r), false
}

func (c *Console) applyForm(p *page, r *request) submitted {
	result, err := p.apply(c, r)
	if err != nil {
		return failedSubmission(err)
	}
	return submitted{Next: result.next, Command: result.Command.shortened()}
}
