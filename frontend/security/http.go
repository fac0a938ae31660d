package security

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"ringlog/meta"
)

// Protect guards the admin API. Its responses cover all topics and groups, so a caller must be allowed
// to describe them all. Others get only the status code of the health checks. ready says whether
// the metadata is loaded.
func (l *Listener) Protect(next http.Handler, ready func() bool) http.Handler {
	if !l.authority.enforcing && len(l.mechanisms) == 0 && l.TLS == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s, status := l.sessionFrom(r.RemoteAddr), http.StatusServiceUnavailable
		if ready() {
			status = s.admitHTTP(r)
		}
		switch {
		case status == http.StatusOK:
			next.ServeHTTP(w, r)
		case isProbe(r):
			next.ServeHTTP(statusOnly{w}, r)
		default:
			s.audit(eventDenied, "HTTP "+r.URL.Path)
			w.Header().Set("WWW-Authenticate", `Basic realm="ringlog"`)
			http.Error(w, http.StatusText(status), status)
		}
	})
}

func isProbe(r *http.Request) bool {
	return slices.Contains([]string{"/livez", "/readyz", "/healthz", "/restartz", "/insyncz", "/stopz"}, r.URL.Path)
}

type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Write(body []byte) (int, error) { return len(body), nil }

// Unwrap lets a probe that waits extend its write deadline.
func (w statusOnly) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (s *Session) admitHTTP(r *http.Request) int {
	switch {
	case s.authenticateHTTP(r) != nil:
		return http.StatusUnauthorized
	case s.mayUseAdminAPI(r):
		return http.StatusOK
	case s.identity.Load() == anonymous:
		return http.StatusUnauthorized
	}
	return http.StatusForbidden
}

func (s *Session) mayUseAdminAPI(r *http.Request) bool {
	return s.unrestricted() || !strings.HasPrefix(r.URL.Path, "/debug") && s.describesAll()
}

func (s *Session) describesAll() bool {
	return s.unrestricted() || s.Allows(meta.OpDescribe, meta.ACLCluster, meta.ClusterResourceName) &&
		!s.decidesAny(false, meta.OpDescribe, meta.ACLTopic) && !s.decidesAny(false, meta.OpDescribe, meta.ACLGroup)
}

func (s *Session) authenticateHTTP(r *http.Request) (err error) {
	began := time.Now()
	user, password, basic := r.BasicAuth()
	token, bearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	result := step{user: user}
	switch {
	case basic && s.listener.acceptsPasswords():
		result, err = s.checkPassword(user, password)
	case bearer && s.listener.tokens != nil:
		result, err = s.listener.tokens.verify(r.Context(), token)
	case len(s.listener.mechanisms) > 0:
		return ErrUnauthenticated
	case r.TLS != nil && len(r.TLS.VerifiedChains) > 0:
		return s.identify(r.TLS.VerifiedChains[0][0])
	default:
		return s.identify(nil)
	}
	if err != nil {
		return s.reject(began, result.user, err)
	}
	s.identity.Store(&identity{principal: userPrefix + result.user})
	return nil
}
