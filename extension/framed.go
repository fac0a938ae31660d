package extension

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
)

// Framing says where a request ends. Exactly one of Delimiter, LengthBytes and Split must be set.
type Framing struct {
	// Delimiter follows each request, such as "\n".
	Delimiter string
	// LengthBytes is the size, from 1 to 4, of a big-endian length that precedes each request and does not count itself.
	LengthBytes int
	// Split finds the end of any other request, and is usually a [SplitFunc]. The handler gets the whole request.
	Split frontend.Splitter
	// BytesMax bounds a request; a larger one closes the connection. The default is 2 MiB.
	BytesMax int
	// ReuseRequests saves a copy: a request's bytes are valid only until its handler returns and its appends have ended.
	ReuseRequests bool
}

// SplitFunc returns the length of the request at the start of data, which may exceed len(data), or 0 if it needs more
// bytes to tell. An error closes the connection. All connections call it concurrently.
type SplitFunc func(data []byte) (int, error)

// Split implements frontend.Splitter.
func (f SplitFunc) Split(data []byte) (int, error) { return f(data) }

// Handler serves one request, given without its length or delimiter, and may block. It may keep request, and
// use response until it returns. The response is then sent as written; a handler that streams calls Flush, which batches and
// waits for a slow client as [Client.Send] does. An error closes the connection after the response. ctx ends with the connection.
type Handler func(ctx context.Context, request []byte, response *bufio.Writer) error

// Pipelined returns a Frontend.Protocol that calls a handler for the requests of each connection, one after another.
// It calls open when a client connects; the client's session can be used from its first request on. It panics if
// framing is invalid. It closes a connection that begins with an HTTP request; see [Conn.RejectHTTP].
func Pipelined(framing Framing, open func(*Client) Handler) frontend.Protocol {
	p := newFramed(framing, open)
	p.opensAtOnce = true
	return p
}

// Framed is [Pipelined] for a handler that needs only the Session. It calls open at a connection's first request.
func Framed(framing Framing, open func(Session) Handler) frontend.Protocol {
	return newFramed(framing, func(c *Client) Handler { return open(c.Session) })
}

func newFramed(framing Framing, open func(*Client) Handler) *framed {
	ways := 0
	for _, set := range []bool{framing.Delimiter != "", framing.LengthBytes != 0, framing.Split != nil} {
		if set {
			ways++
		}
	}
	if ways != 1 || uint(framing.LengthBytes) > 4 || framing.BytesMax < 0 {
		panic(fmt.Sprintf("extension: framing needs one of Delimiter, LengthBytes from 1 to 4 and Split, and no negative BytesMax: %+v", framing))
	}
	return &framed{
		delimiter: []byte(framing.Delimiter), lengthBytes: framing.LengthBytes, splitter: framing.Split,
		bytesMax: cmp.Or(framing.BytesMax, 2<<20), reuse: framing.ReuseRequests, open: open,
	}
}

type framed struct {
	delimiter             []byte
	lengthBytes, bytesMax int
	splitter              frontend.Splitter
	reuse, opensAtOnce    bool
	open                  func(*Client) Handler
	batches               batchBudget
}

func (p *framed) Name() string     { return "framed" }
func (p *framed) PrefixBytes() int { return max(p.lengthBytes, 1) }

func (p *framed) NewSession(conn frontend.Conn) frontend.Session {
	s := &framedSession{framed: p, conn: conn.(Conn), running: p.opensAtOnce, arrived: make(chan struct{}, 1)}
	s.conn.RejectHTTP()
	s.pipeline.init(s.conn, &p.batches)
	if s.running {
		s.conn.Go(s.run)
	}
	return s
}

// lingerTime is how long a connection's goroutine waits for another request. A new one would have to grow its stack again.
const lingerTime = 100 * time.Millisecond

// framedSession has a goroutine only while it has requests, and for lingerTime afterwards.
type framedSession struct {
	*framed
	conn    Conn
	scanned int // bytes of the incomplete frame at which no delimiter starts

	mu      sync.Mutex
	queue   []framedRequest
	running bool
	arrived chan struct{} // wakes run

	// Owned by run.
	handle   Handler
	linger   *time.Timer
	pipeline pipeline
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
	if s.splitter != nil {
		n, err := s.splitter.Split(data)
		if err == nil && (n > s.bytesMax || n == 0 && len(data) > s.bytesMax) {
			return 0, s.tooLarge()
		}
		return n, err
	}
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
	request := framedRequest{frame, data[s.lengthBytes : len(data)-len(s.delimiter)], s.conn.Turn(nil)}
	s.pipeline.failures.arrived.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queue = append(s.queue, request); !s.running {
		s.running = true
		s.conn.Go(s.run)
		return nil
	}
	select {
	case s.arrived <- struct{}{}:
	default:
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
	p, goroutine := &s.pipeline, goroutineID()
	if s.handle == nil {
		p.ctx = ctx
		s.handle = s.open(&Client{orderedSession{s.conn.Session(), p}, p})
		p.opened()
	}
	for {
		request, ok := s.next()
		if !ok {
			p.respond()
			if !s.await(ctx) && s.stop() {
				return
			}
		} else if err := s.serve(ctx, goroutine, request); err != nil {
			s.conn.Close(err)
			return
		}
	}
}

func (s *framedSession) next() (request framedRequest, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return request, false
	}
	request, s.queue = s.queue[0], s.queue[1:]
	return request, true
}

// await reports whether a request may have arrived within lingerTime.
func (s *framedSession) await(ctx context.Context) bool {
	if s.linger == nil {
		s.linger = time.NewTimer(lingerTime)
	} else {
		s.linger.Reset(lingerTime)
	}
	select {
	case <-s.arrived:
		return true
	case <-s.linger.C:
	case <-ctx.Done():
	}
	return false
}

// stop reports whether run must return, because no request has arrived.
func (s *framedSession) stop() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = len(s.queue) > 0
	return !s.running
}

func (s *framedSession) serve(ctx context.Context, goroutine uint64, request framedRequest) error {
	body := slices.Clip(request.body) // the next request may follow it
	if !s.reuse {
		body = bytes.Clone(body)
	}
	p, returned := &s.pipeline, false
	defer func() {
		if !returned { // a panic
			p.handler.Store(0)
			p.abort(request.frame)
		}
	}()
	p.handler.Store(goroutine)
	err := s.handle(ctx, body, p.response)
	p.handler.Store(0)
	returned = true
	p.failures.finished.Add(1)
	// The frame is held also for a copy, so that the request counts as memory in use.
	if err = cmp.Or(err, p.endRequest(request.frame, request.turn)); err != nil {
		p.respond()
	}
	return err
}
