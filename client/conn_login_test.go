package client

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/plain"

	wire "ringlog/internal/nativewire"
)

// loginBroker is a broker with SASL sessions and no topics.
type loginBroker struct {
	lifetime       time.Duration
	tokenExpiry    time.Time // if set, no login extends a session beyond it
	old            bool      // it does not know KindSession
	rejects, vault atomic.Bool
	busy           atomic.Int64 // requests about the session that are still to be turned away
	dials, logins  atomic.Int64
}

func (b *loginBroker) dial(context.Context, string, string) (net.Conn, error) {
	b.dials.Add(1)
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		var expires time.Time
		for f := new(frame); f.read(far) == nil && (f.Kind == wire.KindAuthenticate || time.Now().Before(expires)); {
			var response wire.Message = &wire.Empty{}
			switch {
			case (f.Kind == wire.KindAuthenticate || f.Kind == wire.KindSession) && b.busy.Add(-1) >= 0:
				f.Code = wire.CodeUnavailable
			case f.Kind == wire.KindAuthenticate && b.rejects.Load():
				f.Code = wire.CodeAuthentication
			case f.Kind == wire.KindAuthenticate:
				b.logins.Add(1)
				response, expires = &wire.Authenticate{}, time.Now().Add(b.lifetime)
				if !b.tokenExpiry.IsZero() {
					expires = b.tokenExpiry
				}
			case f.Kind == wire.KindSession && b.old:
				f.Code = wire.CodeUnsupported
			case f.Kind == wire.KindSession:
				response = &wire.Session{RemainingMillis: time.Until(expires).Milliseconds()}
			case f.Kind == wire.KindHello:
				response = &wire.Welcome{Version: wire.Version}
			case f.Kind == wire.KindMetadata:
				response = &wire.Metadata{ClusterID: "c", Brokers: []wire.Broker{{ID: 1, Address: "a"}}}
			}
			_, _ = far.Write(new(wire.Codec).AppendFrame(nil, f.Header, response))
		}
	}()
	return near, nil
}

// connect returns a client and its connection.
func (b *loginBroker) connect(t *testing.T) (*Client, *conn) {
	credentials := plain.Plain(func(context.Context) (plain.Auth, error) {
		if b.vault.Load() {
			return plain.Auth{}, errors.New("the vault is sealed")
		}
		return plain.Auth{User: "alice", Pass: "secret"}, nil
	})
	c, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: b.dial, SASL: credentials, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	synctest.Wait()
	first, _ := c.conns.get("a")
	return c, first
}

func TestSessionIsRenewedOnItsConnection(t *testing.T) {
	for name, disturb := range map[string]func(*loginBroker){
		"undisturbed": func(*loginBroker) {},
		"busy broker": func(b *loginBroker) { b.busy.Store(5) },
		"no credentials for a while": func(b *loginBroker) {
			b.vault.Store(true)
			time.AfterFunc(50*time.Second, func() { b.vault.Store(false) })
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &loginBroker{lifetime: time.Minute}
			_, first := b.connect(t)
			disturb(b)
			<-time.After(10 * time.Minute)
			if logins := b.logins.Load(); first.failed() || logins > 26 {
				t.Errorf("%s: %d logins: %v", name, logins, context.Cause(first.ctx))
			}
		})
	}
}

func TestCachedTokenCausesFewLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &loginBroker{tokenExpiry: time.Now().Add(time.Hour)}
		_, first := b.connect(t)
		<-time.After(time.Hour - time.Millisecond)
		if logins := b.logins.Load(); first.failed() || logins > 30 {
			t.Errorf("%d logins: %v", logins, context.Cause(first.ctx))
		}
	})
}

func TestOlderBrokerEndsSessionsByClosing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &loginBroker{lifetime: time.Minute, old: true}
		b.connect(t)
		<-time.After(150 * time.Second)
		if dials, logins := b.dials.Load(), b.logins.Load(); dials != 3 || logins != 3 {
			t.Errorf("%d connections and %d logins", dials, logins)
		}
	})
}

func TestRejectedLoginsBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &loginBroker{lifetime: time.Minute}
		c, first := b.connect(t)
		b.rejects.Store(true)
		<-first.ctx.Done()
		if cause := context.Cause(first.ctx); !errors.Is(cause, ErrAuthentication) {
			t.Errorf("the connection ended with %v", cause)
		}
		b.dials.Store(0)
		ping := func() error { return c.callAny(t.Context(), wire.KindPing, &wire.Empty{}, &wire.Empty{}) }
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				if err := ping(); !errors.Is(err, ErrTimeout) || !errors.Is(err, ErrAuthentication) {
					t.Errorf("got error %v", err)
				}
			})
		}
		callers.Wait()
		if dials := b.dials.Load(); dials < 20 || dials > 45 {
			t.Errorf("%d attempts in 30 s", dials)
		} else {
			t.Logf("%d attempts in 30 s", dials)
		}
		b.rejects.Store(false)
		began := time.Now()
		if err := ping(); err != nil || time.Since(began) > 2*time.Second {
			t.Errorf("%v after the login is accepted again: %v", time.Since(began), err)
		}
	})
}
