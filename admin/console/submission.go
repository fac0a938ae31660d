package console

// A form is applied once, however often the browser sends it. Each rendered form gets a token, NODE-SERIAL, and the
// broker remembers the results of its latest submissions by user, page and parameters, which include the token. An equal
// request waits for the first one and gets its result. An edited form differs, so it is another change.
//
// If a token is not newer than a submission that the broker has forgotten, or than the broker's start, it may have been
// applied. That form is shown again with a new token. Requests without a token, as on the JSON routes, always run.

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

var errFormExpired = conflict("this form is older than the broker's record of changes, for example after a restart, so it was not applied now. " +
	"If you sent it before, check whether that took effect. Otherwise submit it again")

// formToken identifies one rendering of a form.
type formToken struct {
	node   int32
	serial int64
}

// submissionKey is a digest of the user, the page and the parameters.
type submissionKey [sha256.Size]byte

// submitted is the result of a change.
type submitted struct {
	// next is the page that shows it.
	next    string
	command commandLine
	err     error
}

type submission struct {
	key submissionKey
	// serial is 0 for a form of another node.
	serial int64
	// done is closed once result is set.
	done   chan struct{}
	result submitted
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

// begin returns the earlier submission with a key, or else a new one that the caller must finish. It cannot tell
// whether another node has applied a form, and accepts it, so that a load balancer may spread requests.
func (l *submissionLog) begin(key submissionKey, token formToken, node int32) (s *submission, repeated bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, earlier := range l.entries {
		if earlier != nil && earlier.key == key && !earlier.rejected {
			return earlier, true, nil
		}
	}
	s = &submission{key: key, done: make(chan struct{})}
	if token.node == node {
		if token.serial <= l.forgotten || token.serial > l.issued {
			return nil, false, errFormExpired
		}
		s.serial = token.serial
	}
	if oldest := l.entries[l.next]; oldest != nil && !oldest.rejected {
		l.forgotten = max(l.forgotten, oldest.serial)
	}
	l.entries[l.next] = s
	l.next = (l.next + 1) % submissionsMax
	return s, false, nil
}

// finish keeps an error only if the change may have been made: after a timeout, or in part before a conflict.
func (l *submissionLog) finish(s *submission, result submitted) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.result = result
	status := statusOf(result.err)
	s.rejected = result.err != nil && status != http.StatusConflict && status < http.StatusInternalServerError
	close(s.done)
}

// applyOnce makes the page's change, unless an equal request has made it or is making it.
func (c *Console) applyOnce(p *page, r *request) (result submitted, repeated bool) {
	text := r.text(submissionParameter)
	if text == "" {
		return c.applyForm(p, r), false
	}
	var token formToken
	if _, err := fmt.Sscanf(text, "%d-%d", &token.node, &token.serial); err != nil { // forms.js may append a suffix
		return submitted{err: invalid("%s is malformed", submissionParameter)}, false
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %s %s", r.Principal(), p.Name, r.form.Encode()))
	s, repeated, err := c.submissions.begin(key, token, c.Broker().NodeID())
	switch {
	case err != nil:
		return submitted{err: err}, false
	case repeated:
		return s.wait(r.ctx), true
	}
	result = submitted{err: errOutcomeUnknown} // after a panic
	defer func() { c.submissions.finish(s, result) }()
	// A browser drops its first request when it sends the second, which must not interrupt the change.
	deadline, _ := r.ctx.Deadline()
	ctx, cancel := context.WithDeadline(context.WithoutCancel(r.ctx), deadline)
	defer cancel()
	r.ctx = ctx
	return c.applyForm(p, r), false
}

var errOutcomeUnknown error = &failure{http.StatusServiceUnavailable, "this form was sent before, and its result is unknown; check whether it took effect"}

func (s *submission) wait(ctx context.Context) submitted {
	select {
	case <-s.done:
		result := s.result
		if result.err != nil {
			result.err = fmt.Errorf("%w (from the first time that this form was sent; it was not applied again)", result.err)
		}
		return result
	case <-ctx.Done():
		return submitted{err: errOutcomeUnknown}
	}
}

func (c *Console) applyForm(p *page, r *request) submitted {
	result, err := p.apply(c, r)
	if err != nil {
		return submitted{err: err}
	}
	return submitted{next: result.next, command: result.Command.shortened()}
}
