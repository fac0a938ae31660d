package gateway

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"time"

	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/meta"
)

// httpSession belongs to one request, since a proxy may send the requests of several users over one connection.
type httpSession struct {
	*session
	socket *httpConn
}

// Resize changes the request's reservation if that needs no wait.
func (s httpSession) Resize(bytes int) bool {
	h := s.socket.holding.Load()
	return h != nil && s.g.Memory.Resize(h, int64(max(bytes, 1)))
}

// loginReuse is how long a login serves later requests. It is short, so that each has nearly a whole session lifetime.
const loginReuse = 5 * time.Second

// cachedLogin spares the later requests of a connection the password hash or signature check.
type cachedLogin struct {
	credentials [sha256.Size]byte
	access      *meta.Access // any change of users ends the entry
	security    *security.Session
	at          time.Time
}

func (c *cachedLogin) serves(credentials [sha256.Size]byte, access *meta.Access, now time.Time) bool {
	return c.credentials == credentials && c.access == access && now.Sub(c.at) < loginReuse && c.security.Admit(false) == nil
}

// Login implements extension.Session.
func (s httpSession) Login(ctx context.Context, c extension.Credentials) error {
	cache, access := &s.socket.login, s.g.Broker.Image().Access()
	digest := sha256.Sum256(fmt.Appendf(nil, "%d %d %s%s%s", len(c.User), len(c.Password), c.User, c.Password, c.Token))
	if cache.serves(digest, access, time.Now()) {
		s.security = cache.security
		return nil
	}
	err := s.session.Login(ctx, c)
	if err == nil {
		*cache = cachedLogin{digest, access, s.security, time.Now()}
		s.socket.revocation.Follow(s.security, evictable{s.socket}.Close)
	}
	return err
}

// evictable lets request memory or a revoked login close an HTTP connection.
type evictable struct{ socket *httpConn }

func (e evictable) Close(error) { _ = e.socket.Close() }

// ServeHTTP implements http.Handler.
func (l *httpListener) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var s *session
	defer func() {
		if cause := recover(); cause != nil {
			if s != nil {
				s.releaseAll()
			}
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
		http.Error(w, translate(security.QuotaError{Key: security.ConnectionRate, Pause: socket.throttle}).Error(), http.StatusTooManyRequests)
		return
	}
	s = &session{g: l.g, security: l.guard.NewHTTPSession(r.RemoteAddr, r.TLS), conn: evictable{socket}, clientID: l.name, latest: &socket.holding, input: r.Context()}
	l.setSilent(socket, false)
	defer func() {
		if socket.holding.Store(nil); s.security.NeedsSASL() { // a request without a login earns no place
			l.setSilent(socket, true)
		}
	}()
	if r.ContentLength != 0 {
		r = r.WithContext(r.Context()) // net/http inspects the original's body
		r.Body = &steadyBody{ReadCloser: r.Body, socket: socket}
	}
	l.handle(w, r, httpSession{s, socket})
}

// steadyBody applies the stall timeout to each read instead of to the whole body.
type steadyBody struct {
	io.ReadCloser
	socket *httpConn
	err    error // after the end, a deadline would cancel the request
}

func (b *steadyBody) Read(p []byte) (n int, err error) {
	if b.err == nil {
		b.err = b.socket.SetReadDeadline(time.Now().Add(b.socket.listener.options.FrameTimeout))
	}
	if b.err == nil {
		n, b.err = b.ReadCloser.Read(p)
	}
	return n, b.err
}
