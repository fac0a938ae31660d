package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/meta"
)

// webFor returns the Web of a plaintext admin port on a broker whose clients use p.
func webFor(p *testPort, adjust func(*WebOptions)) *Web {
	port, err := Settings{}.NewListener(p.authority, slog.New(slog.DiscardHandler), "PLAINTEXT", "ADMIN")
	if err != nil {
		p.t.Fatal(err)
	}
	port.FailureDelay = 0
	options := WebOptions{Port: port, Clients: []*Listener{p.Listener}, Ready: func() bool { return true }, CookieName: "session"}
	if adjust != nil {
		adjust(&options)
	}
	return NewWeb(options)
}

func webRequest(with ...credentials) *http.Request {
	r := httptest.NewRequest("GET", "/ui/topics", nil)
	r.RemoteAddr = "127.0.0.1:1"
	for _, change := range with {
		change(r)
	}
	return r
}

func remote(r *http.Request)  { r.RemoteAddr = "192.0.2.1:1" }
func overTLS(r *http.Request) { r.TLS = new(tls.ConnectionState) }
func polling(r *http.Request) { r.Header.Set(PollHeader, "1") }

func visit(w *Web, with ...credentials) (caller *Caller, err error) {
	w.Require(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { caller = CallerOf(r.Context()) }),
		func(_ http.ResponseWriter, _ *http.Request, rejected error) { err = rejected }).ServeHTTP(httptest.NewRecorder(), webRequest(with...))
	return caller, err
}

// expectVisit takes a principal or an error.
func expectVisit(t *testing.T, label string, w *Web, want any, with ...credentials) {
	t.Helper()
	caller, err := visit(w, with...)
	if err != nil && err != want || err == nil && caller.Principal() != want {
		t.Errorf("%s: %v, want %v", label, err, want)
	}
}

func logIn(t *testing.T, w *Web, as Credentials, with ...credentials) (*http.Cookie, credentials) {
	t.Helper()
	response := httptest.NewRecorder()
	if err := w.Login(response, webRequest(with...), as); err != nil {
		t.Fatal(err)
	}
	cookie := response.Result().Cookies()[0]
	return cookie, func(r *http.Request) { r.AddCookie(cookie) }
}

var aliceCredentials = Credentials{User: "alice", Password: secret}

func TestWebNeedsLoginWhenClientsDo(t *testing.T) {
	w := webFor(openPort(t, "SASL_PLAINTEXT", passwordSettings()), nil)
	expectVisit(t, "anonymous", w, ErrLoginRequired)
	expectVisit(t, "password of the client listener", w, "User:alice", byPassword("alice", secret))
	expectVisit(t, "wrong password", w, ErrAuthentication, byPassword("alice", "guess"))
	expectVisit(t, "token", w, ErrAuthentication, byToken("x"))
	expectVisit(t, "ACLs", webFor(enforcingPort(t), nil), ErrLoginRequired)
	mutual := openPort(t, "PLAINTEXT", nil)
	expectVisit(t, "open broker", webFor(mutual, nil), "User:ANONYMOUS", remote)
	mutual.clientAuth = tls.RequireAndVerifyClientCert
	expectVisit(t, "clients need certificates", webFor(mutual, nil), ErrLoginRequired)
	expectVisit(t, "starting", webFor(mutual, func(o *WebOptions) { o.Ready = func() bool { return false } }), errStarting)

	certificate := func(r *http.Request) {
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{certificateOf("CN=alice")}}}
	}
	mutual.rules, _ = parseRules("RULE:CN=alice/alice/")
	expectVisit(t, "certificate", webFor(mutual, func(o *WebOptions) { o.Port = mutual.Listener }), "User:alice", certificate)
}

func TestWebAsksForNoPasswordOverPlaintext(t *testing.T) {
	p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
	w, password := webFor(p, nil), byPassword("alice", secret)
	expectVisit(t, "plaintext", w, errInsecure, remote, password)
	expectVisit(t, "TLS", w, "User:alice", remote, overTLS, password)
	expectVisit(t, "proxy", webFor(p, func(o *WebOptions) { o.TLSProxy = true }), "User:alice", remote, password)
	if err := w.Login(httptest.NewRecorder(), webRequest(remote), aliceCredentials); err != errInsecure {
		t.Errorf("login over plaintext: %v", err)
	}
	for want, r := range map[string]*http.Request{
		"403 ": webRequest(remote), `401 Basic realm="ringlog"`: webRequest(remote, overTLS), "404 ": webRequest(password),
		"404 probe": webRequest(remote, func(r *http.Request) { r.URL.Path = "/livez" }),
	} {
		response := httptest.NewRecorder()
		w.Protect(http.NotFoundHandler()).ServeHTTP(response, r)
		got := fmt.Sprint(response.Code, " ", response.Header().Get("WWW-Authenticate"))
		if response.Body.Len() == 0 {
			got += "probe"
		}
		if got != want {
			t.Errorf("admin API: %q, want %q", got, want)
		}
	}
}

func TestWebProtectsTheAdminAPIWithACLs(t *testing.T) {
	p := enforcingPort(t, allow(meta.OpDescribe, topic, "*"))
	p.addUser("alice", "salt", 4096)
	p.addUser("admin", "salt", 4096)
	w := webFor(p, nil)
	for user, want := range map[string]int{"alice": 403, "admin": 404} {
		_, session := logIn(t, w, Credentials{User: user, Password: secret})
		response := httptest.NewRecorder()
		if w.Protect(http.NotFoundHandler()).ServeHTTP(response, webRequest(session)); response.Code != want {
			t.Errorf("%s: %d, want %d", user, response.Code, want)
		}
	}
}

func TestWebTokens(t *testing.T) {
	key := newSigningKey("one")
	p := openTokenPort(t, key, nil)
	p.addUser("alice", "salt", 4096)
	w := webFor(p, nil)
	expectVisit(t, "token", w, "User:alice", byToken(key.sign(nil)))
	expectVisit(t, "password with only OAUTHBEARER", w, ErrAuthentication, byPassword("alice", secret))
	cookie, _ := logIn(t, w, Credentials{Token: key.sign(claims{"exp": time.Now().Add(10 * time.Minute).Unix()})})
	if at := time.Now(); w.logins.find(cookie.Value, p.image.Load().Access(), true, at) == nil || w.logins.find(cookie.Value, p.image.Load().Access(), true, at.Add(20*time.Minute)) != nil {
		t.Error("the session does not end with its token")
	}
	for range failuresPerUser + 1 {
		_, _ = visit(w, byToken("expired"))
	}
	expectVisit(t, "a token after another has failed often", w, "User:alice", byToken(key.sign(nil)))
	p.tokens.unsigned = true
	expectVisit(t, "unsigned token", webFor(p, func(o *WebOptions) { o.Exposed = true }), ErrAuthentication, byToken(unsignedToken(nil)))
}

func TestSessionCookie(t *testing.T) {
	w := webFor(openPort(t, "SASL_PLAINTEXT", passwordSettings()), nil)
	plain, session := logIn(t, w, aliceCredentials)
	if plain.Name != "session" || !plain.HttpOnly || plain.SameSite != http.SameSiteStrictMode || plain.Secure || len(plain.Value) < 26 {
		t.Errorf("cookie: %v", plain)
	}
	if encrypted, _ := logIn(t, w, aliceCredentials, overTLS); encrypted.Name != "__Host-session" || !encrypted.Secure || encrypted.Value == plain.Value {
		t.Errorf("cookie over TLS: %v", encrypted)
	}
	if caller, err := visit(w, session); err != nil || !caller.HasSession() {
		t.Errorf("with the cookie: %v", err)
	}
	_, next := logIn(t, w, aliceCredentials, session)
	expectVisit(t, "replaced session", w, ErrLoginRequired, session)
	response := httptest.NewRecorder()
	if w.Logout(response, webRequest(next)); response.Result().Cookies()[0].MaxAge >= 0 {
		t.Error("logout keeps the cookie")
	}
	expectVisit(t, "after logout", w, ErrLoginRequired, next)
}

func TestSessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := enforcingPort(t)
		p.addUser("alice", "salt", 4096)
		w := webFor(p, nil)
		_, used := logIn(t, w, aliceCredentials)
		_, polled := logIn(t, w, aliceCredentials)
		advance(20 * time.Minute)
		expectVisit(t, "polled", w, "User:alice", polled, polling)
		for range 35 {
			expectVisit(t, "in use", w, "User:alice", used)
			advance(20 * time.Minute)
			expectVisit(t, "only polled for over 30 minutes", w, ErrLoginRequired, polled)
		}
		expectVisit(t, "after 12 hours", w, ErrLoginRequired, used)

		_, session := logIn(t, w, aliceCredentials)
		p.addUser("alice", "other salt", 4096)
		expectVisit(t, "changed password", w, ErrLoginRequired, session)
		_, session = logIn(t, w, aliceCredentials)
		p.alter(meta.AlterAccess{Credentials: []meta.Credential{{User: "alice", Mechanism: scramSHA256}}})
		expectVisit(t, "deleted user", w, ErrLoginRequired, session)
	})
}

func TestSessionsAreBounded(t *testing.T) {
	var all logins
	now := time.Now()
	start := func(user string) string {
		now = now.Add(time.Millisecond)
		return all.start(&identity{principal: user}, now)
	}
	bob := start("bob")
	for range loginsMax {
		start("alice")
	}
	if len(all.byKey) != 1+loginsPerUserMax || all.find(bob, nil, false, now) == nil {
		t.Errorf("one user's logins leave %d sessions, or end another's", len(all.byKey))
	}
	for i := range loginsMax {
		start(fmt.Sprint(i))
	}
	if len(all.byKey) != loginsMax || all.find(bob, nil, false, now) != nil {
		t.Errorf("%d sessions, or the oldest remains", len(all.byKey))
	}
}

func TestFailedLoginsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
		p.authority.Audit = nil
		w := webFor(p, nil)
		for range failuresPerUser {
			expectVisit(t, "guess", w, ErrAuthentication, byPassword("alice", "guess"))
		}
		expectVisit(t, "another guess", w, errTooManyFailures, byPassword("alice", "guess"))
		expectVisit(t, "right password at the limit", w, errTooManyFailures, byPassword("alice", secret))
		advance(time.Minute)
		expectVisit(t, "a minute later", w, "User:alice", byPassword("alice", secret))
	})

	var limit failureLimit
	now, counted := time.Now(), 0
	for i := range 2 * failuresPerAddress {
		if limit.settle(netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", i)), fmt.Sprint(i), true, now) {
			counted++
		}
	}
	if counted != failuresPerAddress {
		t.Errorf("one network failed %d times with different users, want %d", counted, failuresPerAddress)
	}
}

func TestConcurrentGuessesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
		p.authority.Audit = nil
		w := webFor(p, nil)
		var guesses sync.WaitGroup
		var revealed atomic.Int32
		for range 2 * failuresPerUser {
			guesses.Go(func() {
				if _, err := visit(w, byPassword("alice", "guess")); err == ErrAuthentication {
					revealed.Add(1)
				}
			})
		}
		if guesses.Wait(); revealed.Load() != failuresPerUser {
			t.Errorf("%d guesses got their outcome, want %d", revealed.Load(), failuresPerUser)
		}
	})
}

func TestExposedPortWithoutLoginIsReadOnly(t *testing.T) {
	p := openPort(t, "PLAINTEXT", nil)
	for _, c := range []struct {
		exposed, allowed bool
		want             error
	}{{false, false, nil}, {true, false, ErrReadOnly}, {true, true, nil}} {
		caller, _ := visit(webFor(p, func(o *WebOptions) { o.Exposed, o.AllowAnyone = c.exposed, c.allowed }))
		for i, err := range []error{
			caller.Authorize(meta.OpRead, topic, "t"), caller.Authorize(meta.OpWrite, topic, "t"), caller.Session().CheckCreate("t"),
			caller.AuthorizeChange(meta.OpRead, group, "g"), caller.Session().CheckCluster(meta.OpAlter),
		} {
			if err != c.want {
				t.Errorf("%+v: operation %d: %v", c, i, err)
			}
		}
		if caller.Allows(meta.OpRead, topic, "t") != (c.want == nil) || caller.Authorize(meta.OpDescribe, topic, "t") != nil {
			t.Errorf("%+v: wrong decision on Read or Describe", c)
		}
	}
}

func TestCallerIsAuthorizedAuditedAndCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := enforcingPort(t, allow(meta.OpRead, topic, "t"), allow(meta.OpWrite, topic, "t"))
		p.addUser("alice", "salt", 4096)
		w := webFor(p, nil)
		_, session := logIn(t, w, aliceCredentials)
		var caller *Caller
		for i := range 3 {
			if i == 2 {
				advance(time.Minute)
			}
			caller, _ = visit(w, session)
			if err := errors.Join(caller.Authorize(meta.OpRead, topic, "t"), caller.Authorize(meta.OpWrite, topic, "t")); err != nil {
				t.Error(err)
			}
			if err := caller.Authorize(meta.OpRead, topic, "other"); err != ErrTopicDenied || HTTPStatus(err) != 403 {
				t.Errorf("another topic: %v", err)
			}
		}
		log := p.audited()
		for entry, want := range map[string]int{"detail=login": 1, "HTTP GET /ui/topics": 2, "event=accessed principal=User:alice": 5, "event=authorized": 3, "event=denied": 3} {
			if got := strings.Count(log, entry); got != want {
				t.Errorf("%d entries with %q, want %d:\n%s", got, entry, want, log)
			}
		}
		p.alter(meta.AlterAccess{Quotas: []meta.Quota{{QuotaEntity: meta.QuotaEntity{User: "alice"}, Key: FetchRate, Value: 1000}}})
		if caller.Charge(FetchRate, 2000); !errors.Is(caller.Reserve(FetchRate, 0), ErrQuota) {
			t.Error("a caller over its quota is admitted")
		}
		if advance(2 * time.Second); caller.Reserve(FetchRate, 0) != nil {
			t.Error("a caller within its quota is rejected")
		}
	})
}
