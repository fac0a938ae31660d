package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/internal/cluster/peer"
	"ringlog/internal/security/devcert"
	"ringlog/meta"
	"ringlog/raftctl"
)

type countingListener struct {
	net.Listener
	accepted atomic.Int32
}

func (l *countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Add(1)
	}
	return conn, err
}

// recordSender returns a node that has a record for the node at the listener.
func (c *tokenCluster) recordSender(record string, options Options, log io.Writer) (*Node, *countingListener, peer.Identity) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	c.check(err)
	c.Cleanup(func() { _ = listener.Close() })
	receiver := peer.Identity{ClusterID: "c", NodeID: 1, DirectoryID: [16]byte{1}, Address: listener.Addr().String()}
	options.Self = peer.Identity{ClusterID: "c", NodeID: 2, DirectoryID: [16]byte{2}, Address: "sender:1", Incarnation: 3, Level: 3, Run: 5}
	options.Stored = imageWithRecord(receiver, record)
	n := &Node{options: options, log: slog.New(slog.NewTextHandler(log, nil))}
	n.self.Store(&options.Self)
	return n, &countingListener{Listener: listener}, receiver
}

func TestSecurityRecordFallsBackOnlyToAWeakerPort(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	certificate, err := devcert.Issue(filepath.Join(t.TempDir(), "ca"), "ca", time.Now().Add(time.Hour), nil)
	c.check(err)
	encrypted := &tls.Config{Certificates: []tls.Certificate{*certificate}, InsecureSkipVerify: true}
	mutual, key := encrypted.Clone(), peer.Access{Key: []byte{1}}
	mutual.ClientAuth = tls.RequireAnyClientCert
	ports := map[string]Options{
		"open": {}, "login": {Access: key}, "other login": {Access: peer.Access{Key: []byte{2}}}, "tls": {TLS: mutual}, "both": {TLS: encrypted, Access: key},
		"other CA": {TLS: &tls.Config{}}, "no certificate": {TLS: &tls.Config{InsecureSkipVerify: true}},
		"other nodes": {TLS: mutual, Access: peer.Access{CheckNode: func(tls.ConnectionState) error { return errOtherServer }}},
	}
	for _, test := range []struct {
		from, to  string
		fallbacks int
		stops     bool
	}{
		{"login", "open", 1, true}, {"tls", "open", 1, true}, {"both", "open", 1, true}, {"both", "tls", 1, true}, {"both", "both", 0, true},
		{"both", "login", 0, false}, {"other login", "login", 0, false}, {"other CA", "tls", 0, false}, {"no certificate", "tls", 0, false},
		{"open", "login", 0, false}, {"open", "tls", 0, false}, {"tls", "both", 0, false}, {"tls", "other nodes", 0, false},
	} {
		var log bytes.Buffer
		sender, listener, self := c.recordSender("peer.tls", ports[test.from], &log)
		options := ports[test.to]
		options.Self, options.Listener, options.Security, options.Fatal, options.Logger = self, listener, &fakeGuard{}, func(error) {}, slog.New(slog.DiscardHandler)
		receiver := New(options)
		sender.sendSecurityRecords(c.ctx)
		receiver.Close()
		err, connections := context.Cause(receiver.ctx), int(listener.accepted.Load())
		if errors.Is(err, ErrSecurityRemoved) != test.stops || connections != 1+test.fallbacks || strings.Count(log.String(), "\n") != test.fallbacks {
			t.Errorf("%+v: %v, %d connections, log %q", test, err, connections, &log)
		}
	}
}

func TestSecurityRecordInPlaintext(t *testing.T) {
	t.Parallel()
	const zeros, noTLS = ",0,0,0,0,0,0,0,0,0,0,0,0,0,0,0]", "\x00\x00\x00\x00\x00\x00\x00\x00"
	c := &tokenCluster{T: t, ctx: t.Context()}
	for _, test := range []struct {
		record, response string
		sent             int
	}{{"peer.tls", noTLS, 2}, {"", noTLS, 0}, {"peer.tls", "", 0}, {"peer.tls", "HTTP/1.1 503\r\n", 0}} {
		var log, plaintext, want bytes.Buffer
		sender, listener, receiver := c.recordSender(test.record, Options{TLS: &tls.Config{}, Access: peer.Access{Key: []byte{1}}}, &log)
		go func() {
			sender.sendSecurityRecords(c.ctx)
			sender.sendSecurityRecords(c.ctx)
			_ = listener.Close()
		}()
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = io.WriteString(conn, test.response)
			_ = conn.(*net.TCPConn).CloseWrite()
			if got, _ := io.ReadAll(conn); !bytes.HasPrefix(got, []byte{0x16, 3}) {
				plaintext.Write(got)
			}
			_ = conn.Close()
		}
		for range test.sent {
			c.check(peer.WriteFrame(&want, []byte(`{"Version":1,"ClusterID":"c","NodeID":2,"Incarnation":0,"DirectoryID":[0`+zeros+`,"Address":"sender:1",`+
				`"Channel":"probe","Passive":true,"Recorded":{"DirectoryID":[1`+zeros+`,"Protections":"peer.tls","Address":"`+receiver.Address+`"}}`)))
		}
		if plaintext.String() != want.String() || strings.Count(log.String(), "\n") != min(test.sent, 1) {
			t.Errorf("record %q, response %q: sent %q, log %q", test.record, test.response, &plaintext, &log)
		}
	}
}

func TestSecurityRecordOfACloneHasItsCurrentAddress(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	clone, member := c.emptyNode(1, 1), c.emptyNode(2, 1).identity()
	original := member
	original.Address = "original"
	clone.options.Stored = imageWithRecord(original, "clients.tls")
	c.attachQuorum(clone, raftctl.Options{Create: true, Level: meta.LevelMax})
	_, err := clone.admit(c.ctx, member, joinRequest{Voters: 1})
	c.check(err)
	_, err = clone.quorum.Load().Propose(c.ctx, meta.RecordNodeSettings{ID: member.NodeID, DirectoryID: member.DirectoryID, Settings: map[string]string{meta.ProtectionsSetting: "clients.sasl"}})
	c.check(err)
	if got := (securityWitness{clone}).RecordedFor(original); got.Address != member.Address || got.Protections != "clients.sasl,clients.tls" {
		t.Errorf("%+v", got)
	}
}

// fixedWitness responds to every caller with the same record.
type fixedWitness struct {
	sendOnlyWitness
	recorded peer.Recorded
}

func (w fixedWitness) RecordedFor(peer.Identity) peer.Recorded { return w.recorded }

func TestSecurityRecordInAnUnauthenticatedResponseIsIgnored(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	fatal := func(err error) { t.Error(err) }
	sender, listener, receiver := c.recordSender("peer.sasl", Options{Access: peer.Access{Key: []byte{1}}, Security: &fakeGuard{}, Fatal: fatal}, io.Discard)
	sender.ctx, sender.cancel = c.ctx, fatal
	witness := fixedWitness{recorded: peer.Recorded{DirectoryID: sender.identity().DirectoryID, Protections: "peer.tls"}}
	go peer.New(peer.Options{Self: func() peer.Identity { return receiver }, Observed: func(peer.Identity) {}, Witness: witness}).Serve(c.ctx, listener)
	sender.sendSecurityRecords(c.ctx)
	SendSecurityRecords(c.ctx, Options{Self: receiver, Stored: sender.options.Stored}) // a node does not dial itself
	if got := listener.accepted.Load(); got != 2 {
		t.Errorf("%d connections, want 2", got)
	}
}

func TestSecurityRecordUsesTheSurveyOnlyDuringStartup(t *testing.T) {
	c := &tokenCluster{T: t}
	sender, _, receiver := c.recordSender("peer.tls", Options{}, io.Discard)
	sender.surveyed.Store(&[]sighting{{Identity: receiver, dialed: "alias"}})
	for _, want := range []string{"peer.tls", ""} {
		if got := (securityWitness{sender}).RecordedAt("alias"); got.Protections != want {
			t.Errorf("%+v, want %q", got, want)
		}
		sender.protections.Store(new(string))
	}
}
