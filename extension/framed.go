package extension

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"sync"

	"ringlog/buffer"
	"ringlog/frontend"
)

// Framing says where a request ends. Exactly one of Delimiter and LengthBytes must be set.
type Framing struct {
	// Delimiter follows each request, such as "\n".
	Delimiter string
	// LengthBytes is the size, from 1 to 4, of a big-endian length that precedes each request and does not count itself.
	LengthBytes int
	// BytesMax bounds a request; a larger one closes the connection. The default is 2 MiB.
	BytesMax int
	// ReuseRequests saves a copy: a request's bytes are valid only until its handler returns.
	ReuseRequests bool
}

// Handler serves one request, given without its length or delimiter, and may block. It may keep request, and
// use response until it returns. The response is then sent as written; a handler that streams calls Flush, which waits for a slow
// client. An error closes the connection after the response. ctx ends with the connection.
type Handler func(ctx context.Context, request []byte, response *bufio.Writer) error

// Framed returns a Frontend.Protocol that serves the requests of each connection one after another. It calls open at
// a connection's first request. It panics if framing is invalid.
//
// It closes a connection whose first request has an HTTP request line. Any web page can make a browser post to the port,
// and the lines of the body would be served as requests. Use Frontend.HTTP to serve HTTP.
func Framed(framing Framing, open func(Session) Handler) frontend.Protocol {
	if (framing.Delimiter == "") == (framing.LengthBytes == 0) || uint(framing.LengthBytes) > 4 || framing.BytesMax < 0 {
		panic(fmt.Sprintf("extension: framing needs either a Delimiter or LengthBytes from 1 to 4, and no negative BytesMax: %+v", framing))
	}
	return &framed{delimiter: []byte(framing.Delimiter), lengthBytes: framing.LengthBytes, bytesMax: cmp.Or(framing.BytesMax, 2<<20), reuse: framing.ReuseRequests, open: open}
}

const responseBufferBytes = 16 << 10

var (
	httpRequestLine = regexp.MustCompile(`^[A-Z]+ /\S* HTTP/1\.1\r`)
	errHTTPRequest  = errors.New("the client sent an HTTP request")
)

type framed struct {
	delimiter             []byte
	lengthBytes, bytesMax int
	reuse                 bool
	open                  func(Session) Handler
}

func (p *framed) Name() string     { return "framed" }
func (p *framed) PrefixBytes() int { return max(p.lengthBytes, 1) }

func (p *framed) NewSession(conn frontend.Conn) frontend.Session {
	return &framedSession{framed: p, conn: conn.(Conn)}
}

// framedSession has a goroutine only while it has requests.
type framedSession struct {
	*framed
	conn    Conn
	scanned int  // bytes of the incomplete frame at which no delimiter starts
	begun   bool // a request has arrived

	mu      sync.Mutex
	queue   []framedRequest
	running bool

	// Owned by run.
	handle   Handler
	response *bufio.Writer
	last     frontend.Turn // set while the end of a response is written
	written  chan struct{}
}

type framedRequest struct {
	frame *buffer.Buffer
	body  []byte
	turn  frontend.Turn
}

func (s *framedSession) FrameBytes(prefix []byte) (int, error) {
	var length int64
	for _, b := range prefix {
		length = length<<8 | int64(b)
	}
	if length > int64(s.bytesMax) {
		return 0, s.tooLarge()
	}
	return len(prefix) + int(length), nil
}

func (s *framedSession) Split(data []byte) (int, error) {
	if s.lengthBytes > 0 {
		if len(data) < s.lengthBytes {
			return 0, nil
		}
		return s.FrameBytes(data[:s.lengthBytes])
	}
	at := bytes.Index(data[s.scanned:], s.delimiter)
	if at < 0 {
		if s.scanned = max(len(data)-len(s.delimiter)+1, 0); s.scanned > s.bytesMax {
			return 0, s.tooLarge()
		}
		return 0, nil
	}
	if at, s.scanned = at+s.scanned, 0; at > s.bytesMax {
		return 0, s.tooLarge()
	}
	return at + len(s.delimiter), nil
}

func (s *framedSession) tooLarge() error {
	return fmt.Errorf("%w of %d bytes", frontend.ErrFrameTooLarge, s.bytesMax)
}

func (s *framedSession) Receive(frame *buffer.Buffer, data []byte) error {
	if !s.begun && httpRequestLine.Match(data) {
		frame.Release()
		return errHTTPRequest
	}
	s.begun = true
	request := framedRequest{frame, data[s.lengthBytes : len(data)-len(s.delimiter)], s.conn.Turn(nil)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queue = append(s.queue, request); !s.running {
		s.running = true
		s.conn.Go(s.run)
	}
	return nil
}

func (s *framedSession) Closed(error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, request := range s.queue {
		request.frame.Release()
	}
	s.queue = nil
}

// run leaves running set after an error or a panic, so that no later request is served.
func (s *framedSession) run(ctx context.Context) {
	if s.handle == nil {
		s.handle, s.response, s.written = s.open(s.conn.Session()), bufio.NewWriterSize(s, responseBufferBytes), make(chan struct{}, 1)
	}
	for request, ok := s.next(); ok; request, ok = s.next() {
		if err := s.serve(ctx, request); err != nil {
			s.conn.Close(err)
			return
		}
	}
}

func (s *framedSession) next() (request framedRequest, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running = len(s.queue) > 0; s.running {
		request, s.queue = s.queue[0], s.queue[1:]
	}
	return request, s.running
}

func (s *framedSession) serve(ctx context.Context, request framedRequest) error {
	defer request.frame.Release()     // held also for a copy, so that the request counts as memory in use
	body := slices.Clip(request.body) // the next request may follow it
	if !s.reuse {
		body = bytes.Clone(body)
	}
	err := s.handle(ctx, body, s.response)
	s.last = request.turn
	flushErr := s.response.Flush()
	if s.last != nil { // nothing was left to write
		s.last = nil
		request.turn.Complete(frontend.Reply{})
	}
	return cmp.Or(err, flushErr)
}

// Write returns when the connection has written p, so the parts of all responses leave in order.
func (s *framedSession) Write(p []byte) (int, error) {
	reply := frontend.Reply{Parts: [][]byte{p}, Release: func() { s.written <- struct{}{} }}
	if turn := s.last; turn != nil {
		s.last = nil
		turn.Complete(reply)
	} else if !s.conn.Push(reply) {
		return 0, net.ErrClosed
	}
	<-s.written
	return len(p), nil
}
