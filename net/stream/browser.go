package stream

// Any web page can make a browser send an HTTP request to a port, with commands in its path and its body. For an
// HTTPRejecter, the reader matches the first bytes of a connection against a request line, whatever the framing:
//
//	method ─" "─▶ slash ─"/"─▶ target ─" "─▶ version ─"HTTP/1.1\r"─▶ isHTTP
//	   └────────────┴────────────┴─────────────┴── any other byte ──▶ notHTTP
//
// A frame can end within the target, as in "GET /a;". That is either a command or the first piece of a request line, so
// the reader holds it back. A browser sends the rest at once, whereas a client waits for its response. After a pause the
// frames are therefore delivered, and the match goes on.

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"ringlog/frontend"
)

const (
	httpVersion = "HTTP/1.1\r"
	// httpPause is how long the rest of a request line may take.
	httpPause = 250 * time.Millisecond
	// httpHeldBytesMax bounds what is held back. A frame that ends in a longer target is rejected.
	httpHeldBytesMax = 32 << 10
)

var errHTTPRequest = fmt.Errorf("%w: the client sent an HTTP request", frontend.ErrMalformed)

// HTTPRejecter is a session that can have its connection closed if that begins with an HTTP request line. It requires
// that Options.Loops is not set.
type HTTPRejecter interface {
	frontend.Splitter
	// RejectsHTTP is called once, after NewSession.
	RejectsHTTP() bool
}

type httpState uint8

const (
	notHTTP httpState = iota
	inMethod
	atSlash
	inTarget
	inVersion
	isHTTP
)

// requestLine is the state of the match. Its zero value matches nothing.
type requestLine struct {
	state   httpState
	paused  bool // the client has paused within the line
	matched int  // bytes of the method or the version
}

func (l *requestLine) feed(data []byte) {
	for i := 0; i < len(data) && l.state != notHTTP && l.state != isHTTP; i++ {
		l.state = l.next(data[i])
	}
}

func (l *requestLine) next(b byte) httpState {
	visible := b > ' ' && b < 0x7f
	switch {
	case l.state == inMethod && visible && !strings.ContainsRune(`"(),/:;<=>?@[\]{}`, rune(b)):
		l.matched++
		return inMethod
	case l.state == inMethod && b == ' ' && l.matched > 0:
		return atSlash
	case l.state == atSlash && b == '/', l.state == inTarget && visible:
		return inTarget
	case l.state == inTarget && b == ' ':
		l.matched = 0
		return inVersion
	case l.state == inVersion && b == httpVersion[l.matched]:
		l.matched++
		if l.matched == len(httpVersion) {
			return isHTTP
		}
		return inVersion
	}
	return notHTTP
}

// suspect reports whether no frame may be delivered yet.
func (l *requestLine) suspect() bool { return !l.paused && l.state >= inTarget }

// screen reads on while the input may be a request line, and fails if it is one. REQUIRES: called by the reader goroutine.
func (r *reader) screen() error {
	c, line := r.connection, &r.requestLine
	for line.state != isHTTP && line.suspect() && r.end-r.start < httpHeldBytesMax {
		if r.frameBytes > 0 { // the session has already measured an earlier piece, so there was a pause
			line.paused = true
			break
		}
		r.setDeadline(time.Now().Add(httpPause))
		err := r.fill()
		r.setDeadline(time.Time{})
		if errors.Is(err, os.ErrDeadlineExceeded) || c.halfClosed(err) { // the next read finds a shutdown or the end again
			line.paused = true
		} else if err != nil {
			return err
		}
	}
	if line.state == isHTTP {
		return errHTTPRequest
	}
	return nil
}

// setDeadline does not undo the deadline with which drain interrupts the reader.
func (r *reader) setDeadline(deadline time.Time) {
	c := r.connection
	_ = c.socket.SetReadDeadline(deadline) // fails only when it is closed already
	if c.draining.Load() {
		c.interruptReading()
	}
}
