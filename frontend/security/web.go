package security

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"ringlog/meta"
)

// Errors of Web and Caller.
var (
	ErrLoginRequired   = errors.New("security: login is required")
	errTooManyFailures = errors.New("security: too many failed logins: try again in a minute")
	errStarting        = errors.New("security: the broker is starting")
	errNoCertificate   = errors.New("security: this port requires a client certificate")
	errInsecure        = errors.New("security: login from another machine needs HTTPS: add ADMIN:SSL to listener.security.protocol.map, " +
		"or set admin-tls-proxy behind a proxy that terminates TLS")
	ErrReadOnly = errors.New("security: records and changes are off because other machines can reach this port without login: " +
		"enable SASL, or set admin-allow-anyone")
)

// HTTPStatus returns the status code for an error of Web or Caller.
func HTTPStatus(err error) int {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(ErrLoginRequired, ErrAuthentication):
		return http.StatusUnauthorized
	case is(errInsecure, errNoCertificate, ErrReadOnly, ErrTopicDenied, ErrGroupDenied, ErrClusterDenied, ErrTransactionalDenied):
		return http.StatusForbidden
	case is(errTooManyFailures, ErrQuota):
		return http.StatusTooManyRequests
	case is(errStarting, errAuditStalled):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// WebOptions configure a Web.
type WebOptions struct {
	// Port is the listener that receives the requests.
	Port *Listener
	// Clients are the broker's other listeners. If one authenticates, Port needs a login too. Unless Port has SASL
	// itself, it accepts the credentials of the first one that does.
	Clients []*Listener
	// Ready reports whether the broker has started.
	Ready func() bool
	// Exposed says that other machines can reach the port.
	Exposed bool
	// TLSProxy says that requests were encrypted as far as a proxy.
	TLSProxy bool
	// AllowAnyone enables records and changes on an exposed port without login.
	AllowAnyone bool
	// RequireCertificate rejects all requests without a trusted client certificate, except for the status of probes.
	RequireCertificate bool
	// CookieName must differ between brokers, because cookies ignore ports.
	CookieName string
}

// LoginMethods are the credentials that a port accepts. The zero value means that it needs no login.
type LoginMethods struct{ Password, Token, Certificate bool }

// Credentials are a user and a password, or a token.
type Credentials struct{ User, Password, Token string }

// Web authenticates the requests of an HTTP port that browsers use. It is safe for concurrent use.
type Web struct {
	options  WebOptions
	methods  LoginMethods
	verifier *Listener // has the passwords and token keys
	logins   logins
	failures failureLimit
	reads    readAudit
}

// Authenticates reports whether every client of the listener must present credentials.
func (l *Listener) Authenticates() bool {
	return len(l.mechanisms) > 0 || l.RequiresCertificate()
}

// RequiresCertificate reports whether the handshake fails without a client certificate.
func (l *Listener) RequiresCertificate() bool { return l.clientAuth == tls.RequireAndVerifyClientCert }

// RequestsCertificate reports whether the handshake asks for a client certificate.
func (l *Listener) RequestsCertificate() bool { return l.clientAuth != tls.NoClientCert }

// NewWeb returns a Web without sessions.
func NewWeb(options WebOptions) *Web {
	port := options.Port
	w := &Web{options: options, verifier: port}
	all := append([]*Listener{port}, options.Clients...)
	if !port.authority.enforcing && !options.RequireCertificate && !slices.ContainsFunc(all, (*Listener).Authenticates) {
		return w
	}
	verifies := func(l *Listener) bool { // a client listener with only GSSAPI has nothing for a login form
		return len(l.mechanisms) > 0 && (l == port || l.tokens != nil || l.acceptsPasswords())
	}
	if at := slices.IndexFunc(all, verifies); at >= 0 {
		w.verifier = all[at]
	}
	w.methods = LoginMethods{
		Token:       w.verifier.tokens != nil && !(options.Exposed && w.verifier.AcceptsUnsigned()),
		Certificate: len(port.mechanisms) == 0 && port.clientAuth != tls.NoClientCert,
	}
	w.methods.Password = !w.methods.Token || w.verifier.acceptsPasswords()
	return w
}

// Methods returns the credentials that the port accepts.
func (w *Web) Methods() LoginMethods { return w.methods }

func (w *Web) needsLogin() bool { return w.methods != LoginMethods{} }

func (w *Web) encrypted(r *http.Request) bool { return r.TLS != nil || w.options.TLSProxy }

// Available returns nil if the sender of r may be asked for credentials, and else errStarting, errInsecure or errNoCertificate.
func (w *Web) Available(r *http.Request) error {
	switch {
	case !w.options.Ready():
		return errStarting
	case w.needsLogin() && !w.encrypted(r) && !w.options.Port.sessionFrom(r.RemoteAddr).address.IsLoopback():
		return errInsecure
	case w.options.RequireCertificate && (r.TLS == nil || len(r.TLS.VerifiedChains) == 0):
		return errNoCertificate
	}
	return nil
}

// Require audits a request and passes it to next, with its Caller in the context. If the sender is not authenticated,
// it calls reject instead.
func (w *Web) Require(next http.Handler, reject func(http.ResponseWriter, *http.Request, error)) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		caller, err := w.authenticate(r)
		if err != nil {
			reject(rw, r, err)
			return
		}
		caller.auditRead("HTTP " + r.Method + " " + r.URL.Path)
		caller.session = caller.session.For(&Request{Operation: r.Method + " " + r.URL.Path})
		next.ServeHTTP(rw, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller)))
	})
}

// Protect is Listener.Protect with the login rules of Require.
func (w *Web) Protect(next http.Handler) http.Handler {
	if !w.needsLogin() {
		return w.options.Port.Protect(next, w.options.Ready)
	}
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		caller, err := w.authenticate(r)
		if err == nil && !caller.session.mayUseAdminAPI(r) {
			err = ErrClusterDenied
		}
		switch status := HTTPStatus(err); {
		case err == nil:
			next.ServeHTTP(rw, r)
		case isProbe(r):
			next.ServeHTTP(statusOnly{rw}, r)
		default:
			caller.session.audit(eventDenied, "HTTP "+r.URL.Path)
			if status == http.StatusUnauthorized {
				rw.Header().Set("WWW-Authenticate", `Basic realm="ringlog"`)
			}
			http.Error(rw, err.Error(), status)
		}
	})
}

// HidesNames reports whether Identify makes a difference: clients must log in, but neither ACLs nor the port itself decide
// on anonymous requests.
func (w *Web) HidesNames() bool {
	port := w.options.Port
	switch {
	case !w.needsLogin() || port.Authenticates():
		return false
	case !port.authority.enforcing:
		return true
	}
	return slices.ContainsFunc(w.options.Clients, (*Listener).Authenticates) && w.options.Ready() && port.authority.admitsAnonymousByDefault()
}

// admitsAnonymousByDefault reports whether only allow.everyone.if.no.acl.found lets anonymous requests describe the cluster.
func (a *Authority) admitsAnonymousByDefault() bool {
	if !a.allowByDefault || slices.ContainsFunc(a.superUsers, anonymous.is) {
		return false
	}
	found := false
	a.Image().Access().VisitACLs(meta.ACLCluster, meta.ClusterResourceName, func(acls []meta.ACL) { found = found || len(acls) > 0 })
	return !found
}

// Identify reports whether a request has valid credentials, or needs none. Like Listener.Protect, it accepts them over plain HTTP.
func (w *Web) Identify(r *http.Request) bool {
	if !w.HidesNames() {
		return true
	}
	return w.options.Ready() && w.checkCredentials(r, w.options.Port.sessionFrom(r.RemoteAddr)) == nil
}

// authenticate returns a Caller also with an error, for the audit log.
func (w *Web) authenticate(r *http.Request) (*Caller, error) {
	s := w.options.Port.sessionFrom(r.RemoteAddr)
	s.readOnly = !w.needsLogin() && w.options.Exposed && !w.options.AllowAnyone
	caller := &Caller{web: w, session: s}
	if err := w.Available(r); err != nil {
		return caller, err
	}
	if !w.needsLogin() {
		return caller, s.identify(nil)
	}
	if id := w.logins.find(w.cookieValue(r), s.access(), r.Header.Get(PollHeader) == "", time.Now()); id != nil && !s.listener.authority.isWithdrawn(id.stored) {
		s.identity.Store(id)
		caller.hasSession = true
		return caller, nil
	}
	return caller, w.checkCredentials(r, s)
}

// checkCredentials gives s the identity of the request's password, token or certificate.
func (w *Web) checkCredentials(r *http.Request, s *Session) error {
	user, password, basic := r.BasicAuth()
	token, bearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	switch {
	case basic:
		return w.verify(r.Context(), s, Credentials{User: user, Password: password})
	case bearer:
		return w.verify(r.Context(), s, Credentials{Token: token})
	case w.methods.Certificate && r.TLS != nil && len(r.TLS.VerifiedChains) > 0:
		return s.identify(r.TLS.VerifiedChains[0][0])
	}
	return ErrLoginRequired
}

// verify gives s the identity that the credentials prove.
func (w *Web) verify(ctx context.Context, s *Session, with Credentials) (err error) {
	if with.Token != "" {
		with.User = ""
	}
	began, result := time.Now(), step{user: with.User}
	attempted := cmp.Or(with.Token, with.User) // so that one expired token does not lock out all others from its address
	if w.failures.exceeded(s.address, attempted, began) {
		s.auditFailure(with.User, errTooManyFailures)
		return errTooManyFailures
	}
	switch {
	case with.Token != "" && w.methods.Token:
		result, err = w.verifier.tokens.verify(ctx, with.Token)
	case with.Token == "" && w.methods.Password && w.verifier.acceptsPasswords():
		result, err = w.verifier.sessionFrom("").checkPassword(with.User, with.Password)
	default:
		err = ErrMechanism
	}
	// Concurrent guesses all pass the first check, so the limit is checked again before the outcome is revealed.
	if !w.failures.settle(s.address, attempted, err != nil, time.Now()) {
		s.auditFailure(with.User, errTooManyFailures)
		return errTooManyFailures
	}
	if err != nil {
		return s.reject(began, result.user, err)
	}
	s.identity.Store(result.identity())
	return nil
}

// Login checks the credentials, starts a session and sets its cookie.
func (w *Web) Login(rw http.ResponseWriter, r *http.Request, with Credentials) error {
	if err := w.Available(r); err != nil || !w.needsLogin() {
		return err
	}
	s := w.options.Port.sessionFrom(r.RemoteAddr)
	if err := w.verify(r.Context(), s, with); err != nil {
		return err
	}
	w.logins.end(w.cookieValue(r))
	cookie := w.cookie(r)
	cookie.Value = w.logins.start(s.who(), time.Now())
	http.SetCookie(rw, cookie)
	s.audit(eventAccessed, "login")
	return nil
}

// Logout ends the request's session, if it has one, and removes the cookie.
func (w *Web) Logout(rw http.ResponseWriter, r *http.Request) {
	if id := w.logins.end(w.cookieValue(r)); id != nil {
		s := w.options.Port.sessionFrom(r.RemoteAddr)
		s.identity.Store(id)
		s.audit(eventAccessed, "logout")
	}
	cookie := w.cookie(r)
	cookie.MaxAge = -1
	http.SetCookie(rw, cookie)
}

func (w *Web) cookie(r *http.Request) *http.Cookie {
	cookie := &http.Cookie{Name: w.options.CookieName, Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: w.encrypted(r)}
	if cookie.Secure {
		cookie.Name = "__Host-" + cookie.Name // a sibling domain cannot set it
	}
	return cookie
}

// HasCookie reports whether the request names a session, which may have ended.
func (w *Web) HasCookie(r *http.Request) bool { return w.cookieValue(r) != "" }

func (w *Web) cookieValue(r *http.Request) string {
	if cookie, err := r.Cookie(w.cookie(r).Name); err == nil {
		return cookie.Value
	}
	return ""
}
