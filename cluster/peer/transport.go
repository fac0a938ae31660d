// Package peer connects the nodes of a cluster. A connection begins with a handshake in which both sides identify
// themselves and the dialer names a channel. It then belongs to that channel's handler, so raft, replication and
// calls never queue behind each other.
//
// This package is implementation, and can change in any release.
package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"ringlog/internal/auth/tlsconn"
	"ringlog/internal/base/ratelog"
)

const (
	protocolVersion  = 1
	handshakeTimeout = 3 * time.Second
	connectionsMax   = 8192
	acceptBackoff    = 50 * time.Millisecond
)

// Identity is what a node says about itself in a handshake.
type Identity struct {
	ClusterID   string // empty until the node has founded or joined a cluster
	NodeID      int32
	Incarnation uint32
	DirectoryID [16]byte
	Address     string // advertised
	// Level is the highest feature level that the node supports. Releases without feature levels omit it.
	Level int16 `json:",omitempty"`
	// Generation is meta.Image.Generation.
	Generation [16]byte `json:",omitzero"`
	// Recovered is set if the generation comes from a recovery, not from founding a cluster.
	Recovered bool `json:",omitempty"`
	// Run is drawn by each process, so it differs between copies of a data directory. Older releases omit it.
	Run uint64 `json:",omitempty"`
	// HasQuorum is set while the node knows a leader of the metadata quorum. Older releases omit it.
	HasQuorum bool `json:",omitempty"`
	// NoMetadata is set while a member cannot read its metadata. Older releases omit it.
	NoMetadata bool `json:",omitempty"`
	// UncheckedLogs is set while the node's replicas may lack records that the metadata expects there. Older releases omit it.
	UncheckedLogs bool `json:",omitempty"`
	// Protections lists the security that the node knows its cluster to keep or to have removed. Older releases omit it.
	Protections string `json:",omitempty"`
}

// hello is the first frame in each direction.
type hello struct {
	Version int
	Identity
	Channel   string    `json:",omitempty"`
	Rejection Rejection `json:",omitempty"`
	// Voter is the voter that the dialer's metadata has at the dialed address. Older releases omit it.
	Voter *int32 `json:",omitempty"`
	// Passive marks a dialer that only compares identities. Older releases ignore it.
	Passive bool `json:",omitempty"`
	// Recorded is about the receiver. Older releases omit it.
	Recorded Recorded `json:",omitzero"`
}

// Recorded is the security that one node's metadata records for another node's data directory.
type Recorded struct {
	DirectoryID [16]byte
	Protections string
	Address     string // the other node's peer address in that metadata
}

// Witness exchanges Recorded values in every handshake, even a rejected one.
type Witness interface {
	// RecordedAt is for the node that is expected at an address.
	RecordedAt(address string) Recorded
	// RecordedFor is for a node that has connected.
	RecordedFor(node Identity) Recorded
	// CheckRecorded takes what the other side has sent.
	CheckRecorded(from Identity, recorded Recorded)
}

// Rejection is the reason for which a peer rejected a connection or a call.
type Rejection string

// Error implements error.
func (r Rejection) Error() string { return string(r) }

// Handler serves one accepted connection, which is closed when it returns or when ctx ends.
type Handler func(ctx context.Context, from Identity, conn net.Conn) error

// Options configures a Transport.
type Options struct {
	// Self returns this node's identity.
	Self func() Identity
	// Route returns the handler for a connection, or why it is rejected.
	Route func(from Identity, channel string) (Handler, error)
	// Seeking, if set, returns the voter that this node expects at an address, or nil. The node there gets it through Sought.
	Seeking func(address string) *int32
	Sought  func(from Identity, voter int32)
	// Found, if set, gets the node that has responded in that voter's place.
	Found func(node Identity, voter int32)
	// Observed, if set, gets the callers of Observe instead of Route.
	Observed func(from Identity)
	// Witness may be nil.
	Witness Witness
	// TLS, if set, secures connections in both directions.
	TLS    *tls.Config
	Access Access
	Logger *ratelog.Logger
}

// Transport accepts and makes peer connections.
type Transport struct{ options Options }

// New returns a transport that accepts nothing until Serve is called.
func New(options Options) *Transport { return &Transport{options} }

// Serve accepts connections until ctx ends. It then closes the listener and waits for the handlers.
func (t *Transport) Serve(ctx context.Context, listener net.Listener) {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	handlers.Go(func() { <-ctx.Done(); _ = listener.Close() })
	slots := make(chan struct{}, connectionsMax)
	unidentified := handshakes{max: handshakesMax()}
	for ctx.Err() == nil {
		slots <- struct{}{}
		conn, err := listener.Accept()
		if err != nil {
			if <-slots; ctx.Err() == nil {
				t.options.Logger.Warn("cannot accept peer connections", "error", err)
				time.Sleep(acceptBackoff)
			}
			continue
		}
		if t.options.TLS != nil {
			conn = tlsconn.Server(conn, t.options.TLS)
		}
		identified := unidentified.add(ctx, conn)
		handlers.Go(func() {
			if err := t.serve(ctx, conn, identified); errors.Is(err, ErrMalformed) || errors.Is(err, ErrLogin) || errors.Is(err, errNotNode) {
				t.options.Logger.Warn("closed a peer connection", "address", conn.RemoteAddr().String(), "error", err)
			}
			<-slots
		})
	}
}

func (t *Transport) serve(ctx context.Context, conn net.Conn, identified func()) error {
	defer CloseWith(ctx, conn)()
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	access, opening := t.options.Access, make([]byte, openingBytes)
	_, err := io.ReadFull(conn, opening)
	if err == nil && access.Kafka != nil && isKafka(opening) {
		identified()
		_ = conn.SetDeadline(time.Time{})
		access.Kafka(conn, opening)
		return nil
	}
	defer conn.Close()
	var request hello
	if err == nil {
		request, err = access.readHello(conn, opening)
	}
	if identified(); err != nil {
		return err
	}
	return t.serveNode(ctx, conn, request)
}

func (t *Transport) serveNode(ctx context.Context, conn net.Conn, request hello) (err error) {
	if request.Voter != nil && t.options.Sought != nil {
		t.options.Sought(request.Identity, *request.Voter)
	}
	response := hello{Version: protocolVersion, Identity: t.options.Self()}
	if w := t.options.Witness; w != nil {
		w.CheckRecorded(request.Identity, request.Recorded)
		response.Recorded = w.RecordedFor(request.Identity)
	}
	var handler Handler
	if request.Version != protocolVersion {
		response.Rejection = Rejection(fmt.Sprintf("peer protocol version %d is unsupported, want %d", request.Version, protocolVersion))
	} else if request.Passive && t.options.Observed != nil {
		t.options.Observed(request.Identity)
	} else if handler, err = t.options.Route(request.Identity, request.Channel); err != nil {
		response.Rejection = Rejection(err.Error())
	}
	if err := WriteJSON(conn, response); err != nil || handler == nil {
		return err
	}
	_ = conn.SetDeadline(time.Time{})
	return handler(ctx, request.Identity, conn)
}

// dial leaves a TLS handshake to the first write.
func (t *Transport) dial(ctx context.Context, address string) (conn net.Conn, err error) {
	config := t.options.TLS
	if config != nil && config.GetConfigForClient != nil { // has the current certificates
		if config, err = config.GetConfigForClient(nil); err != nil {
			return nil, err
		}
	}
	if conn, err = new(net.Dialer).DialContext(ctx, "tcp", address); err != nil || config == nil {
		return conn, err
	}
	return tlsconn.Client(conn, config, address), nil
}

// Connect opens a channel to the node at address. The identity is also returned with a Rejection.
func (t *Transport) Connect(ctx context.Context, address, channel string) (net.Conn, Identity, error) {
	return t.connect(ctx, address, hello{Channel: channel})
}

// Observe exchanges identities with the node at address, which does not take that for a call from its own cluster.
// Older releases route it to channel.
func (t *Transport) Observe(ctx context.Context, address, channel string) (Identity, error) {
	conn, found, err := t.connect(ctx, address, hello{Channel: channel, Passive: true})
	if err == nil {
		_ = conn.Close()
	}
	return found, err
}

func (t *Transport) connect(ctx context.Context, address string, request hello) (net.Conn, Identity, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := t.dial(ctx, address)
	if err != nil {
		return nil, Identity{}, err
	}
	keep := CloseWith(ctx, conn)
	request.Version, request.Identity = protocolVersion, t.options.Self()
	if t.options.Seeking != nil && !request.Passive {
		request.Voter = t.options.Seeking(address)
	}
	if w := t.options.Witness; w != nil {
		request.Recorded = w.RecordedAt(address)
	}
	var response hello
	if key := t.options.Access.Key; key != nil {
		if key, err = bindKey(conn, key); err == nil {
			err = logIn(conn, key)
		}
	}
	if err == nil {
		err = WriteJSON(conn, request)
	}
	if err == nil {
		response, err = ReadJSON[hello](conn, GreetingBytesMax)
	}
	if err == nil && request.Voter != nil && t.options.Found != nil {
		t.options.Found(response.Identity, *request.Voter)
	}
	if w := t.options.Witness; err == nil && w != nil {
		w.CheckRecorded(response.Identity, response.Recorded)
	}
	switch {
	case !keep():
		err = fmt.Errorf("no handshake from %s: %w", address, ctx.Err())
	case isNoTLS(err):
		err = fmt.Errorf("%s: %w", address, ErrNoTLS)
	case errors.Is(err, ErrLogin):
		err = fmt.Errorf("%s: %w", address, err)
	case err != nil:
		err = fmt.Errorf("no handshake from %s (is it a peer port?): %w", address, err)
	case response.Rejection != "":
		err = fmt.Errorf("rejected by %s: %w", address, response.Rejection)
	default:
		return conn, response.Identity, nil
	}
	_ = conn.Close()
	return nil, response.Identity, err
}

// CloseWith closes conn when ctx ends. keep undoes that and reports whether it came in time.
func CloseWith(ctx context.Context, conn net.Conn) (keep func() bool) {
	return context.AfterFunc(ctx, func() { _ = conn.Close() })
}
