package gateway

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"net/http"
	"strconv"

	"ringlog/extension"
	"ringlog/internal/security"
	"ringlog/meta"
)

// httpSession belongs to one request, since a proxy may send the requests of several users over one connection.
type httpSession struct {
	*session
	socket *httpConn
}

// cachedLogin spares the later requests of a connection the password hash or signature check.
type cachedLogin struct {
	credentials [sha256.Size]byte
	access      *meta.Access // any change of users ends the entry
	security    *security.Session
}

// Login implements extension.Session.
func (s httpSession) Login(ctx context.Context, c extension.Credentials) error {
	cache, access := &s.socket.login, s.g.Broker.Image().Access()
	digest := sha256.Sum256(fmt.Appendf(nil, "%d %d %s%s%s", len(c.User), len(c.Password), c.User, c.Password, c.Token))
	if cache.credentials == digest && cache.access == access && cache.security.Admit(false) == nil {
		s.security = cache.security
		return nil
	}
	err := s.session.Login(ctx, c)
	if err == nil {
		*cache = cachedLogin{digest, access, s.security}
	}
	return err
}

// evictable lets request memory close an HTTP connection.
type evictable struct{ socket *httpConn }

func (e evictable) Close(error) { _ = e.socket.Close() }

// ServeHTTP implements http.Handler.
func (l *httpListener) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer func() {
		if cause := recover(); cause != nil {
			if cause != http.ErrAbortHandler {
				l.g.panicked(l.name, cause)
			}
			panic(http.ErrAbortHandler) // closes the connection
		}
	}()
	l.options.Metrics.Requests.Add(1)
	defer l.options.Metrics.Replies.Add(1)
	socket := r.Context().Value(connKey{}).(*httpConn)
	if socket.throttle > 0 {
		w.Header().Set("Connection", "close")
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(socket.throttle.Seconds()))))
		http.Error(w, throttled(security.ConnectionRate, socket.throttle).Error(), http.StatusTooManyRequests)
		return
	}
	s := &session{g: l.g, security: l.guard.NewHTTPSession(r.RemoteAddr, r.TLS), conn: evictable{socket}, clientID: l.name}
	l.handle(w, r, httpSession{s, socket})
}
