package native

// Logins, and the renewal of SASL sessions. A client can log in again on the same connection. On a narrow link that
// exchange waits behind the connection's records, possibly for longer than the session lasts. So it can also log in on
// another connection and pass that login on, with a key that only the first connection has been told.

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"ringlog/frontend/security"
	wire "ringlog/internal/nativewire"
)

var errUnknownSession = fmt.Errorf("%w: no connection of this principal has that session key", wire.CodeInvalidRequest)

func (c *call) authenticate(ctx context.Context) (_ wire.Message, err error) {
	body := bytes.Clone(c.body)
	c.frame.Release()
	_ = c.broker.AwaitCurrent(ctx) // for a change of the user; a broker that stays behind goes on, as in catchUp
	var request wire.Authenticate
	if err = new(wire.Codec).Decode(body, &request); err == nil && request.Mechanism != "" {
		err = c.security.Begin(request.Mechanism)
	}
	var token []byte
	if err == nil {
		token, _, err = c.security.Step(ctx, request.Token)
	}
	loggedIn := len(c.security.Mechanisms()) > 0 && !c.security.NeedsSASL()
	sessionEnded := errors.Is(err, security.ErrAuthentication) // by Step, which leaves time for the response
	if errors.Is(err, security.ErrRetryLogin) || err != nil && loggedIn && !sessionEnded {
		c.conn.Close(err)
	}
	return &wire.Authenticate{Token: token}, err
}

func (c *call) describeSession(context.Context, *wire.Empty) (wire.Message, error) {
	return c.session.describeLogin(), nil
}

// describeLogin gives the session its key when it is first found to expire.
func (s *session) describeLogin() *wire.Session {
	remaining := s.security.Remaining()
	if remaining == 0 {
		return new(wire.Session)
	}
	s.keyOnce.Do(func() {
		_, _ = rand.Read(s.key[:]) // it never fails
		s.protocol.renewable.Store(s.key, s)
		context.AfterFunc(s.ctx, func() { s.protocol.renewable.Delete(s.key) })
	})
	return &wire.Session{RemainingMillis: remaining.Milliseconds(), Key: s.key}
}

func (c *call) renewSession(_ context.Context, request *wire.RenewSession) (wire.Message, error) {
	found, _ := c.protocol.renewable.Load(request.Key)
	other, ok := found.(*session)
	if !ok || !other.security.RenewFrom(c.security) {
		return nil, errUnknownSession
	}
	return other.describeLogin(), nil
}
