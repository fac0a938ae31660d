package nativetest

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
)

// shortSession leaves a busy machine two seconds for each renewal.
const shortSession = 4 * time.Second

// afterRenewals returns a channel that is closed once a connection that carries a kind of request has outlived its
// first session. That takes three renewals at most.
func (f *fixture) afterRenewals(kind wire.Kind) <-chan struct{} {
	var mu sync.Mutex
	keys, carries, renewals := map[*link][16]byte{}, map[[16]byte]bool{}, map[[16]byte]int{}
	outlived := make(chan struct{})
	finish := sync.OnceFunc(func() { close(outlived) })
	f.setRule(func(p *frame) bool {
		mu.Lock()
		defer mu.Unlock()
		var session wire.Session
		switch {
		case p.Kind == kind:
			carries[keys[p.link]] = true
		case p.request || p.Code != 0 || p.Kind != wire.KindSession && p.Kind != wire.KindRenewSession:
		case new(wire.Codec).Decode(p.bytes[wire.HeaderBytes:], &session) == nil:
			keys[p.link] = session.Key
			if carries[session.Key] {
				renewals[session.Key]++
			}
		}
		if renewals[session.Key] == 3 {
			finish()
		}
		return true
	})
	return outlived
}

// Dial without credentials must say that a login is needed, and not report a broken connection.
func TestMissingLoginIsNamed(t *testing.T) {
	t.Parallel()
	f := startWithPasswords(t, time.Hour)
	_, err := client.Dial(f.ctx, client.Config{Brokers: f.cluster.NativeAddrs()})
	f.wantErr(err, client.ErrAuthentication)
	if errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), "requires a SASL login") {
		t.Errorf("got error %v", err)
	}
}

// The routine end of a session must not take the lock from a running job.
func TestJobOutlastsSession(t *testing.T) {
	t.Parallel()
	f := startWithPasswords(t, shortSession)
	f.create(1)
	f.store(0, 0, 1)
	outlived := f.afterRenewals(wire.KindExchange)
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	f.check(f.Work(ctx, client.WorkerConfig{Group: f.name, Topics: []string{f.name}}, func(job context.Context, _ client.Job) error {
		defer stop()
		select {
		case <-job.Done():
			f.Errorf("the job was interrupted: %v", context.Cause(job))
		case <-outlived:
		}
		return nil
	}))
	f.check(f.ctx.Err())
}

// The routine end of a session must not silently drop records that were sent with AcksNone.
func TestAcksNoneOutlastsSession(t *testing.T) {
	t.Parallel()
	f := startWithPasswords(t, shortSession)
	f.create(1)
	outlived := f.afterRenewals(wire.KindProduce)
	p, sent := f.producer(client.ProducerConfig{Acks: client.AcksNone}), 0
	f.await("three renewals", func() bool {
		f.send(p, sent, sent+3)
		sent += 3
		select {
		case <-outlived:
			return true
		default:
			return false
		}
	})
	f.check(p.Close(f.ctx))
	f.wantLog(span(0, sent)...)
}

// A second login must not change the principal, and one that fails must end the connection although its session is valid.
func TestSecondLogin(t *testing.T) {
	t.Parallel()
	f := startWithPasswords(t, time.Hour)
	as := func(user, password string) *wire.Authenticate {
		return &wire.Authenticate{Mechanism: "PLAIN", Token: []byte("\x00" + user + "\x00" + password)}
	}
	for name, second := range map[string]wire.Message{
		"accepted": as("alice", "secret"), "other user": as("bob", "secret"), "wrong password": as("alice", "wrong"),
		"other mechanism": &wire.Authenticate{Mechanism: "SCRAM-SHA-256"}, "malformed": &wire.Empty{},
	} {
		socket, err := new(net.Dialer).DialContext(f.ctx, "tcp", f.cluster.NativeAddrs()[0])
		f.check(err)
		defer socket.Close()
		f.check(socket.SetDeadline(time.Now().Add(testTimeout / 3)))
		succeeds := func(kind wire.Kind, request wire.Message) bool {
			_, err := socket.Write(new(wire.Codec).AppendFrame(nil, wire.Header{Kind: kind}, request))
			response := readFrame(socket)
			return err == nil && response != nil && response.Code == 0
		}
		hello := &wire.Hello{Magic: wire.Magic, VersionMin: wire.Version, VersionMax: wire.Version}
		if !succeeds(wire.KindAuthenticate, as("alice", "secret")) || !succeeds(wire.KindHello, hello) {
			t.Fatalf("%s: the first login failed", name)
		}
		accepted := succeeds(wire.KindAuthenticate, second)
		if accepted != (name == "accepted") || accepted && !succeeds(wire.KindPing, &wire.Empty{}) {
			t.Errorf("%s: accepted: %t", name, accepted)
		}
		if !accepted {
			if _, err := io.Copy(io.Discard, socket); err != nil {
				t.Errorf("%s: the broker has not closed the connection: %v", name, err)
			}
		}
	}
}
