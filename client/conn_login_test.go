package client

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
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
	passedOn       atomic.Int64 // logins, to another connection
	expiries       sync.Map     // by session key
	// A new connection is refused, is not accepted, or reaches a broker that knows no other session.
	full, stalls, forgets atomic.Bool
}

func (b *loginBroker) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	b.dials.Add(1)
	if b.stalls.Load() {
		<-ctx.Done()
	}
	if b.full.Load() || ctx.Err() != nil {
		return nil, net.ErrClosed
	}
	near, far := net.Pipe()
	go b.serve(far)
	return near, nil
}

func (b *loginBroker) serve(socket net.Conn) {
	defer socket.Close()
	var key [16]byte
	var expires atomic.Pointer[time.Time]
	_, _ = rand.Read(key[:])
	b.expiries.Store(key, &expires)
	in := bufio.NewReader(socket)
	for f := new(frame); f.read(in) == nil && (f.Kind == wire.KindAuthenticate || time.Now().Before(*expires.Load())); {
		var response wire.Message = &wire.Empty{}
		switch {
		case (f.Kind == wire.KindAuthenticate || f.Kind == wire.KindSession) && b.busy.Add(-1) >= 0:
			f.Code = wire.CodeUnavailable
		case f.Kind == wire.KindAuthenticate && b.rejects.Load():
			f.Code = wire.CodeAuthentication
		case f.Kind == wire.KindAuthenticate:
			b.logins.Add(1)
			response = &wire.Authenticate{}
			expires.Store(new(cmp.Or(b.tokenExpiry, time.Now().Add(b.lifetime))))
		case f.Kind == wire.KindSession && b.old:
			f.Code = wire.CodeUnsupported
		case f.Kind == wire.KindSession:
			_, _ = socket.Write(new(wire.Codec).AppendFrame(nil, wire.Header{Kind: wire.KindThrottled}, &wire.Throttled{})) // as a quota may
			response = &wire.Session{RemainingMillis: time.Until(*expires.Load()).Milliseconds(), Key: key}
		case f.Kind == wire.KindRenewSession && b.forgets.Load():
			f.Code = wire.CodeInvalidRequest
		case f.Kind == wire.KindRenewSession:
			b.passedOn.Add(1)
			other, _ := b.expiries.Load([16]byte(f.body))
			other.(*atomic.Pointer[time.Time]).Store(expires.Load())
			response = &wire.Session{RemainingMillis: time.Until(*expires.Load()).Milliseconds(), Key: [16]byte(f.body)}
		case f.Kind == wire.KindHello:
			response = &wire.Welcome{Version: wire.Version}
		case f.Kind == wire.KindMetadata:
			response = &wire.Metadata{ClusterID: "c", Brokers: []wire.Broker{{ID: 1, Address: "a"}}}
		}
		_, _ = socket.Write(new(wire.Codec).AppendFrame(nil, f.Header, response))
	}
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

func TestSessionForRecordsIsRenewedOnTheSide(t *testing.T) {
	for name, disturb := range map[string]func(*loginBroker){
		"undisturbed":     nil,
		"no room":         func(b *loginBroker) { b.full.Store(true) },
		"no answer":       func(b *loginBroker) { b.stalls.Store(true) },
		"unknown session": func(b *loginBroker) { b.forgets.Store(true) },
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &loginBroker{lifetime: time.Minute}
			c, _ := b.connect(t)
			records, _ := newPool(c.ctx, c, func(*frame) {}).get("a")
			synctest.Wait()
			if disturb != nil {
				disturb(b)
			}
			<-time.After(10 * time.Minute)
			if passedOn := b.passedOn.Load(); records.failed() || (passedOn > 0) != (disturb == nil) || passedOn > 25 {
				t.Errorf("%s: %d logins were passed on: %v", name, passedOn, context.Cause(records.ctx))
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
