// Package extension is the API for programs that embed a broker. Such a program uses the [Log] of a
// server.Server in process, or adds a [Frontend] to server.Config. docs/applications/extending.md walks through both.
//
// The broker implements the interfaces of this package.
package extension

import (
	"context"
	"net/http"

	"ringlog/frontend"
)

// Frontend is a protocol on a listener of its own. Exactly one of Protocol and HTTP must be set.
//
// The listener has the broker's connection limits and timeouts. Its TLS and login settings are those of the most
// secure Kafka listener, unless listener.security.protocol.map has an entry for Name. A panic in a call from the
// broker closes one connection.
type Frontend struct {
	// Name is the listener's name in settings and logs, such as LINES. In lower case it is the client id for quotas.
	Name string
	// Addr is the host:port to listen on.
	Addr string
	// Protocol serves a framed protocol, and is usually made by [Pipelined]. Its NewSession receives a [Conn].
	Protocol frontend.Protocol
	// HTTP serves one HTTP request. The session is valid until it returns.
	HTTP func(http.ResponseWriter, *http.Request, Session)
}

// Session is the Log as one client may use it. Every operation checks the client's login, ACLs and quotas.
//
// On a listener with SASL, operations fail with ErrUnauthenticated until Login succeeds. On other listeners the
// client is the subject of its TLS certificate, or User:ANONYMOUS.
type Session interface {
	Log
	// Login authenticates the client. A framed connection is closed if it has not logged in after 10 seconds,
	// and shortly after a failure.
	Login(ctx context.Context, credentials Credentials) error
	// LoginRequired reports whether the client has yet to log in.
	LoginRequired() bool
	// User returns the client's principal, such as User:alice. It is empty before the first request and before a required login.
	User() string
	// InputEnded is closed when the client has finished sending or has gone; TCP does not tell which. From then on Read,
	// Await and FetchJobs fail with ErrUnavailable instead of waiting. Other operations go on, and responses are sent.
	InputEnded() <-chan struct{}
	// Reserve waits for request memory. Call it before allocating a large buffer for the client, and release each
	// reservation before the next Reserve or Read. While others wait, holding one for seconds closes the connection,
	// except during a write.
	Reserve(ctx context.Context, bytes int) (release func(), err error)
}

// Credentials are a user and a password (PLAIN or SCRAM), or else an OAuth token.
type Credentials struct {
	User, Password string
	Token          string
}

// Conn is a connection of an added frontend.
type Conn interface {
	frontend.SecureConn
	frontend.Pusher
	// Session can be used from the first frame on. Its methods block, so call them from Go.
	Session() Session
	// Go runs f on a new goroutine. ctx ends with the connection, and a panic closes only the connection.
	Go(f func(ctx context.Context))
	// Ended reports whether the connection is closed. If it is false in the Release of a reply, the reply was written.
	Ended() bool
	// AwaitReceived returns when the client's TCP stack has acknowledged the pushes that are written, except for a
	// remainder of less than two segments whose acknowledgement it may be delaying. It returns net.ErrClosed
	// if the connection ends first, as it does when the client stalls. Only Linux can tell, so on other platforms
	// it returns at once.
	AwaitReceived(ctx context.Context) error
	// AppendAll is Append for several writes, which share commits. Each partition gets its records in order, and each
	// write succeeds or fails on its own.
	AppendAll(ctx context.Context, writes []Write)
	// BeforeOperation makes each operation of the Session call f first, on the caller's goroutine. A frontend that
	// collects writes for AppendAll stores them there. Call it in NewSession.
	BeforeOperation(f func())
	// RejectHTTP closes the connection if it begins with an HTTP request, because any web page can make a browser send
	// commands in the path or the body of one. Call it in NewSession, as [Pipelined] and [Framed] do.
	RejectHTTP()
}

// Write has the arguments and the results of one Append.
type Write struct {
	Topic     string
	Partition int32
	Records   []Record
	// OneBatch makes the write that of [Client.AppendBatch].
	OneBatch bool

	Stored []Position
	Err    error

	reads *requestReads // of the request that has called AppendThen
}
