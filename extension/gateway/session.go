package gateway

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/internal/base/apistats"
)

// chargedTimeMax is the most that an operation counts against request_percentage. Longer ones mostly wait.
const chargedTimeMax = 100 * time.Microsecond

// session implements extension.Session.
type session struct {
	g        *Gateway
	security *security.Session // nil in process, which allows everything
	conn     admission.Conn    // nil in process
	clientID string
	// silent is set until the first frame. Before that, the client's certificate is not known.
	silent atomic.Bool
	// working counts the operations in progress other than reads, whose duration the client chooses.
	working atomic.Int32
	// loops counts the running subscriptions.
	loops atomic.Int32
	// reserved has the *admission.Holding of each Reserve that has not been released.
	reserved sync.Map
	// latest, if not nil, is told the last holding, so that the socket can report progress on it.
	latest *atomic.Pointer[admission.Holding]
	// input ends when the client has finished sending or has gone. It is nil in process.
	input context.Context
	// before, if not nil, is called at the start of each operation; see extension.Conn.
	before func()
	// clientMarks is unused in process; see marks.
	clientMarks marks
}

// holder implements admission.BusyConn. Evicting a client during its write would hide the outcome from it.
type holder struct{ *session }

func (h holder) Close(reason error) { h.conn.Close(reason) }
func (h holder) Busy() bool         { return h.working.Load() > 0 }

// do is the entry of every operation. op must check the ACLs before it looks up anything.
func (s *session) do(ctx context.Context, api apistats.API, timeout time.Duration, op func(context.Context) error) error {
	s.callBefore()
	return s.perform(ctx, api, timeout, op)
}

func (s *session) callBefore() {
	if s.before != nil {
		s.before()
	}
}

// perform is do without the call of before.
func (s *session) perform(ctx context.Context, api apistats.API, timeout time.Duration, op func(context.Context) error) error {
	if api != apistats.Fetch && api != apistats.ShareFetch {
		s.working.Add(1)
		defer s.working.Add(-1)
	}
	began := time.Now()
	err := s.g.awaitCurrent(ctx)
	if err == nil {
		err = s.admit()
	}
	if err == nil {
		err = s.security.Spend(security.RequestPercent, s.clientID, 0)
	}
	if err == nil {
		err = s.g.run(ctx, timeout, op)
		s.oweTime(began)
	}
	s.g.Stats.Request(api, began, err != nil && ctx.Err() == nil)
	return public(ctx, err)
}

// oweTime counts an operation against request_percentage.
func (s *session) oweTime(began time.Time) {
	s.security.Owe(security.RequestPercent, s.clientID, 100*min(time.Since(began), chargedTimeMax).Seconds())
}

// admit checks that the client is logged in.
func (s *session) admit() error {
	if s.silent.Load() {
		return fail(extension.ErrUnauthenticated, "the client has not sent a request yet")
	}
	if s.security.NeedsSASL() {
		return fail(extension.ErrUnauthenticated, "the listener requires a login")
	}
	return s.security.Admit(false)
}

// Login implements extension.Session.
func (s *session) Login(ctx context.Context, c extension.Credentials) error {
	s.callBefore() // earlier writes are those of the earlier user
	began := time.Now()
	err := s.g.run(ctx, operationTimeout, func(ctx context.Context) error {
		if err := s.g.awaitCurrent(ctx); err != nil {
			return err
		}
		return s.security.Login(ctx, c.User, c.Password, c.Token)
	})
	if errors.Is(err, security.ErrMechanism) {
		err = fail(extension.ErrUnauthenticated, "the listener does not use SASL and takes no credentials")
	}
	s.g.Stats.Request(apistats.SASLAuthenticate, began, err != nil)
	return public(ctx, err)
}

// User implements extension.Session.
func (s *session) User() string {
	if s.silent.Load() || s.security.NeedsSASL() {
		return ""
	}
	if s.security == nil {
		return "User:ANONYMOUS"
	}
	return s.security.Principal()
}

// LoginRequired implements extension.Session.
func (s *session) LoginRequired() bool { return s.security.NeedsSASL() }

// InputEnded implements extension.Session.
func (s *session) InputEnded() <-chan struct{} { return s.input.Done() }

// untilInputEnds returns a context for a long poll, which must not outlast a client that may have gone.
func (s *session) untilInputEnds(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.input == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	if s.inputEnded() {
		cancel()
	}
	stop := context.AfterFunc(s.input, cancel)
	return ctx, func() { stop(); cancel() }
}

func (s *session) inputEnded() bool { return s.input != nil && s.input.Err() != nil }

// Reserve implements extension.Session.
func (s *session) Reserve(ctx context.Context, bytes int) (release func(), err error) {
	holding := new(admission.Holding)
	if err = s.admit(); err == nil && bytes > admission.SmallBytes {
		err = s.g.run(ctx, operationTimeout, func(ctx context.Context) error { return s.hold(ctx, holding, bytes) })
		if err == nil {
			s.reserved.Store(holding, nil)
		}
	}
	return func() { s.release(holding) }, public(ctx, err)
}

// release ends a reservation, unless it has ended already.
func (s *session) release(h *admission.Holding) {
	if _, held := s.reserved.LoadAndDelete(h); held {
		s.g.Memory.Give(h)
	}
}

// releaseAll ends the reservations of a frontend that has panicked, and may therefore never release them.
func (s *session) releaseAll() {
	for h := range s.reserved.Range {
		s.release(h.(*admission.Holding))
	}
}

// hold waits for request memory. REQUIRES: h holds nothing.
func (s *session) hold(ctx context.Context, h *admission.Holding, bytes int) error {
	if err := s.g.Memory.Take(ctx, h, int64(bytes)); err != nil {
		return fail(extension.ErrUnavailable, "waiting for request memory: %v", err)
	}
	s.account(h, int(h.Bytes()))
	return nil
}

// account makes h hold that many bytes without waiting. The client decides how long they are held, so its connection
// can be evicted.
func (s *session) account(h *admission.Holding, bytes int) {
	s.g.Memory.Answered(h, holder{s}, int64(bytes))
	if s.latest != nil {
		s.latest.Store(h)
	}
	s.g.Memory.Progress(h)
}
