package extension

// A pipeline lets a connection's handler run ahead of its appends. What the handler does becomes a list of steps:
//
//	append, end │ text, end │ text, append, text, end │ …
//
// store gives all collected appends to the broker in one call, and only one such call is in progress, which keeps
// their order. respond stores, turns the steps into bytes and writes them at once. It is called when no request is
// waiting, when a limit is reached, and by a timer, because a later handler may block. Operations of the session
// call store first, as ordered.go says. Without a collected append, each response is written when its handler returns.

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
)

const (
	responseBufferBytes = 16 << 10

	// Bounds of the steps that wait for a response. The bytes are those of text and records.
	stepsMax     = 4096
	stepBytesMax = 1 << 20
	// holdTime is how long later handlers can delay an append.
	holdTime = 10 * time.Millisecond
	// closeTime is how long a client has to take the earlier messages of a connection that is to be closed.
	closeTime = 2 * time.Second
)

var errThenPanicked = errors.New("a function passed to AppendThen panicked")

// step is text, an append, a goroutine to start, or the end of a request.
type step struct {
	text  []byte
	then  func(*bufio.Writer, []Position, error)
	start func(context.Context)
	frame *buffer.Buffer // at the end of a request
	turn  frontend.Turn  // likewise
	// request is the number of the request, in an append or a goroutine to start.
	request uint64
}

type pipeline struct {
	conn Conn
	ctx  context.Context // of the connection

	outbox   outbox
	failures failedAppends
	// hasSent is set by the first Send or Flush. Until then, outbox has taken only what overflowed the response buffer.
	hasSent atomic.Bool
	// handler is the goroutineID of the running handler. It is 0 between requests, and while that goroutine may call
	// the functions of AppendThen, which must not touch response.
	handler atomic.Uint64

	// Owned by the handler's goroutine.
	response  *bufio.Writer // writes to the pipeline; nil during open
	holding   bool          // Write adds a step instead of sending
	marked    bool          // the buffer of response starts with a byte that is not text; see mark
	streaming bool          // part of the response has been sent, so the handler holds sending
	reads     *requestReads // of the last request that has read records

	// The locks are taken in this order.
	responding sync.Mutex
	storing    sync.Mutex
	mu         sync.Mutex // guards the fields below
	steps      []step
	stepBytes  int
	ended      int     // the steps of requests whose handler has returned
	appends    int     // among steps
	collected  []Write // not yet given to the broker
	collector  uint64  // the request of the first of them
	inProgress []Write // given to the broker, which fills in the results
	stored     []Write // the results for the first appends of steps
	timer      *time.Timer
	timed      bool // the timer is running

	// sending is a semaphore that keeps a message out of the middle of a response.
	sending chan struct{}
}

func (p *pipeline) init(conn Conn, batches *batchBudget) {
	p.conn, p.sending = conn, make(chan struct{}, 1)
	p.outbox.init(conn, batches)
	conn.BeforeOperation(p.beforeOperation)
}

// inHandler reports whether the handler is the caller.
func (p *pipeline) inHandler() bool {
	id := p.handler.Load()
	return id != 0 && id == goroutineID()
}

// request returns the number of the request that is being served. REQUIRES: called by the handler.
func (p *pipeline) request() uint64 { return p.failures.finished.Load() + 1 }

// storeNow is store before an operation of the session.
func (p *pipeline) storeNow() {
	if p.store() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.respondIn(0) // the operation may be a long poll
	}
}

// appending reports whether an append to a matching topic has yet to end.
func (p *pipeline) appending(matches func(topic string) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, writes := range [][]Write{p.inProgress, p.collected} {
		for i := range writes {
			if (i == 0 || writes[i].Topic != writes[i-1].Topic) && matches(writes[i].Topic) {
				return true
			}
		}
	}
	return false
}

// opened is called when open has returned.
func (p *pipeline) opened() { p.response = bufio.NewWriterSize(p, responseBufferBytes) }

// add appends a step. It reports whether the steps should wait for more.
func (p *pipeline) add(s step, bytes int) (wait bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.steps = append(p.steps, s)
	p.stepBytes += bytes
	if s.frame != nil {
		p.ended = len(p.steps)
	}
	if p.appends > 0 && !p.timed {
		p.respondIn(holdTime)
	}
	return p.appends > 0 && len(p.steps) < stepsMax && p.stepBytes < stepBytesMax
}

// hold makes a step of what the handler has written.
func (p *pipeline) hold() error {
	p.holding = true
	err := p.response.Flush()
	p.holding = false
	return err
}

// mark makes the handler's next Flush send the steps, which it would not do with an empty buffer.
func (p *pipeline) mark() { p.marked = p.response.WriteByte(0) == nil }

func (p *pipeline) appendThen(w Write, then func(*bufio.Writer, []Position, error)) {
	_ = p.hold() // endRequest finds the error again
	defer p.mark()
	bytes := 0
	for i := range w.Records {
		bytes += len(w.Records[i].Key) + len(w.Records[i].Value)
	}
	w.reads = p.currentReads()
	p.failures.countAppends(w.reads, 1)
	p.mu.Lock()
	if len(p.collected) == 0 {
		p.collector = p.request()
	}
	p.collected = append(p.collected, w)
	p.appends++
	p.mu.Unlock()
	if p.add(step{then: then, request: p.request()}, bytes) {
		return
	}
	defer p.handler.Store(p.handler.Swap(0))
	p.respond()
	if !p.hasRoom() { // this request alone is over a limit
		_ = p.flush(nil) // fails only if the connection has ended
	}
}

func (p *pipeline) hasRoom() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.steps) < stepsMax
}

func (p *pipeline) hasSteps() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.steps) > 0
}

func (p *pipeline) start(f func(context.Context)) {
	if !p.inHandler() {
		p.conn.Go((&origin{request: p.failures.finished.Load()}).attach(f))
		return
	}
	_ = p.hold() // endRequest finds the error again
	p.add(step{start: f, request: p.request()}, 0)
	p.mark()
}

// endRequest is called when the handler has returned. It takes over the frame and the turn.
func (p *pipeline) endRequest(frame *buffer.Buffer, turn frontend.Turn) error {
	err := p.hold()
	if wait := p.add(step{frame: frame, turn: turn}, 0); !wait || p.streaming {
		p.respond()
	}
	if p.streaming {
		p.streaming = false
		<-p.sending
	}
	return err
}

// abort is endRequest after a panic. Earlier requests still get their responses.
func (p *pipeline) abort(frame *buffer.Buffer) {
	defer frame.Release()
	p.respond()
	p.finishSending()
}

// finishSending is called before the connection is closed. It does not wait for long, since a client that has stopped
// reading may be the reason.
func (p *pipeline) finishSending() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTime)
	defer cancel()
	_ = p.outbox.await(ctx) // the rest is dropped
}

// Write takes what the handler flushes. It waits for a slow client.
func (p *pipeline) Write(data []byte) (int, error) {
	text := data
	if p.marked {
		text, p.marked = data[1:], false
	}
	if !p.holding {
		if len(data) < responseBufferBytes {
			p.hasSent.Store(true)
		}
		if err := p.flush(text); err != nil {
			return 0, err
		}
	} else if len(text) > 0 {
		p.add(step{text: bytes.Clone(text)}, len(text))
	}
	return len(data), nil
}

// flush sends all steps, those of the running handler included, and then text.
func (p *pipeline) flush(text []byte) error {
	if p.streaming && !p.hasSteps() {
		return p.outbox.put(text)
	}
	defer p.handler.Store(p.handler.Swap(0))
	p.respond()
	if !p.streaming {
		if err := p.lockSending(); err != nil {
			return err
		}
		p.streaming = true
	}
	p.responding.Lock()
	defer p.responding.Unlock()
	steps, results := p.take(true)
	if len(steps) == 0 {
		return p.outbox.put(text)
	}
	if err := p.outbox.put(append(p.render(steps, results), text...)); err != nil {
		return err
	}
	p.startAll(steps)
	return nil
}

// respondIn calls respond after a delay, unless all appends are answered by then. REQUIRES: mu is held.
func (p *pipeline) respondIn(delay time.Duration) {
	p.timed = true
	if p.timer != nil {
		p.timer.Reset(delay)
		return
	}
	p.timer = time.AfterFunc(delay, func() {
		p.mu.Lock()
		p.timed = false
		p.mu.Unlock()
		p.conn.Go(func(context.Context) { p.respond() })
	})
}

// store returns when all collected appends have ended. It reports whether it has stored any.
func (p *pipeline) store() bool {
	p.storing.Lock()
	defer p.storing.Unlock()
	p.mu.Lock()
	writes, request := p.collected, p.collector
	p.collected, p.inProgress = nil, writes
	p.mu.Unlock()
	if len(writes) == 0 {
		return false
	}
	p.conn.AppendAll(p.ctx, writes)
	p.failures.ended(writes, request)
	for i := range writes {
		writes[i].Records = nil // the result waits until the handler returns, and counts against no limit of bytes
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inProgress = nil
	if len(p.stored) == 0 {
		p.stored = writes
	} else {
		p.stored = append(p.stored, writes...)
	}
	return true
}

// take removes the steps of the ended requests, or all steps, and returns them with the results of their appends.
// REQUIRES: responding is held.
func (p *pipeline) take(all bool) (steps []step, results []Write) {
	p.mu.Lock()
	count := p.ended
	if all {
		count = len(p.steps)
	}
	steps, p.steps = slices.Clip(p.steps[:count]), p.steps[count:]
	if len(p.steps) == 0 {
		p.steps = nil // an idle connection keeps no request
	}
	p.ended, p.stepBytes = 0, 0
	appends := 0
	for i := range steps {
		if steps[i].then != nil {
			appends++
		}
	}
	p.appends -= appends
	if p.appends == 0 && p.timed {
		p.timer.Stop()
		p.timed = false
	}
	p.mu.Unlock()

	p.store()
	p.mu.Lock()
	defer p.mu.Unlock()
	results, p.stored = p.stored[:appends], p.stored[appends:]
	if len(p.stored) == 0 {
		p.stored = nil
	}
	return steps, results
}

// respond answers the ended requests, and returns when the connection has written the responses.
func (p *pipeline) respond() {
	p.responding.Lock()
	defer p.responding.Unlock()
	steps, results := p.take(false)
	text := p.renderEnded(steps, results)
	// The first turn carries all responses. It is completed last, so that they cost one write.
	var first frontend.Turn
	for i := range steps {
		if turn := steps[i].turn; turn != nil && first == nil {
			first = turn
		} else if turn != nil {
			turn.Complete(frontend.Reply{})
		}
	}
	if first == nil {
		return
	}
	written := make(chan struct{})
	first.Complete(frontend.Reply{Parts: [][]byte{p.outbox.precede(text)}, Release: func() { close(written) }})
	<-written
	p.startAll(steps)
}

// renderEnded is render for whole requests, whose frames it releases.
func (p *pipeline) renderEnded(steps []step, results []Write) []byte {
	rendered := false
	defer func() {
		for i := range steps {
			if steps[i].frame != nil {
				steps[i].frame.Release()
			}
		}
		if !rendered { // a panic: no later response may wait for these turns
			p.conn.Close(errThenPanicked)
		}
	}()
	text := p.render(steps, results)
	rendered = true
	return text
}

var renderers = sync.Pool{New: func() any { return bufio.NewWriter(nil) }}

// render returns the bytes of steps, and calls the functions of their appends.
func (p *pipeline) render(steps []step, results []Write) []byte {
	if len(steps) == 2 && steps[0].start == nil && steps[1].frame != nil && len(results) == 0 {
		return steps[0].text
	}
	defer p.failures.report(steps, results)
	var text bytes.Buffer // whose writes do not fail
	out := renderers.Get().(*bufio.Writer)
	out.Reset(&text)
	for i := range steps {
		_, _ = out.Write(steps[i].text)
		if then := steps[i].then; then != nil {
			then(out, results[0].Stored, results[0].Err)
			results = results[1:]
		}
	}
	_ = out.Flush()
	out.Reset(nil)
	renderers.Put(out)
	return text.Bytes()
}

func (p *pipeline) startAll(steps []step) {
	for i := range steps {
		if steps[i].start != nil {
			p.conn.Go(steps[i].start)
		}
	}
}

func (p *pipeline) send(message []byte) error {
	if err := p.lockSending(); err != nil {
		return err
	}
	defer func() { <-p.sending }()
	p.hasSent.Store(true)
	return p.outbox.put(message)
}

// awaitMessages waits until the client has received what was sent or flushed. A handler in the middle of an ordinary
// large response has done neither, and its client may delay the TCP acknowledgement while it waits for the rest.
func (p *pipeline) awaitMessages(ctx context.Context) error {
	if !p.hasSent.Load() && p.inHandler() && p.hasUnflushedText() {
		return p.outbox.await(ctx)
	}
	return p.outbox.awaitReceived(ctx)
}

// hasUnflushedText reports whether the response buffer holds text. REQUIRES: called by the handler.
func (p *pipeline) hasUnflushedText() bool {
	if p.marked {
		return p.response.Buffered() > 1
	}
	return p.response.Buffered() > 0
}

func (p *pipeline) lockSending() error {
	select {
	case p.sending <- struct{}{}: // much cheaper than the select below
		return nil
	default:
	}
	select {
	case p.sending <- struct{}{}:
		return nil
	case <-p.ctx.Done():
		return net.ErrClosed
	}
}
