package client

// Renewing a SASL session. A broker closes a connection whose session has expired, which drops the records that were
// sent with AcksNone and the locks of running jobs. Each connection therefore learns in its handshake how long its
// session lasts, and renews it after about half of that, while its other requests continue. If that does not extend the
// session, as with a cached token, the attempts come closer together until the source has new credentials or the
// session ends.
//
// A login would wait behind the connection's records in both directions, on a narrow link for longer than a session
// lasts. So a connection that carries records logs in on a side connection, and has the broker pass that login on.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/internal/auth/securedial"
	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

var errLoginRequired = fmt.Errorf("%w: the broker requires a SASL login", ErrAuthentication)

// loginSession is what a broker has said about a SASL session. The zero value does not expire.
type loginSession struct {
	wire.Session
	asked time.Time
}

func (s loginSession) remaining() time.Duration {
	return time.Duration(s.RemainingMillis)*time.Millisecond - time.Since(s.asked)
}

// renewSessions returns when the connection ends, or if its session does not expire. Brokers up to 0.9.0 do not say
// when it does.
func (c *conn) renewSessions(s loginSession) {
	for s.RemainingMillis > 0 && pacing.Sleep(c.ctx, jitter(max(s.remaining()/2, retryBackoff))) == nil {
		s = c.renew(s)
	}
}

// renew returns the session that follows s.
func (c *conn) renew(s loginSession) loginSession {
	if c.carriesRecords {
		if next, err := c.logInOnTheSide(s); err == nil {
			return next
		} // the broker may have no room for another connection
	}
	c.logInAgain()
	next := loginSession{asked: time.Now()}
	if c.callWhenAdmitted(wire.KindSession, &wire.Empty{}, &next.Session) != nil {
		return loginSession{}
	}
	return next
}

// logInOnTheSide leaves half of the session's time for logInAgain.
func (c *conn) logInOnTheSide(s loginSession) (next loginSession, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, s.remaining()/2)
	defer cancel() // closes the socket
	side := &conn{pool: c.pool, address: c.address, ctx: ctx}
	if side.socket, err = side.dial(); err != nil {
		return next, err
	}
	return side.handshake(wire.KindRenewSession, &wire.RenewSession{Key: s.Key})
}

// logInAgain fails the connection if the exchange with the broker fails. If there are no credentials to begin it with,
// the current session remains valid.
func (c *conn) logInAgain() {
	begun := false
	err := securedial.LogIn(c.ctx, c.pool.config.SASL, c.address, func(mechanism string, token []byte) ([]byte, error) {
		begun = true
		var response wire.Authenticate
		err := c.callWhenAdmitted(wire.KindAuthenticate, &wire.Authenticate{Mechanism: mechanism, Token: token}, &response)
		return response.Token, err
	})
	switch {
	case err == nil || c.failed():
	case begun:
		c.fail(fmt.Errorf("cannot renew the SASL session: %w", err))
	default:
		c.pool.log.warn("cannot get credentials to renew a SASL session; still trying", "broker", c.address, "error", err)
	}
}

// callWhenAdmitted repeats a request while the broker has too many others of this connection in progress.
func (c *conn) callWhenAdmitted(kind wire.Kind, request, response wire.Message) error {
	for {
		err := c.call(c.ctx, kind, request, response)
		if !errors.Is(err, ErrUnavailable) || pacing.Sleep(c.ctx, retryBackoff) != nil {
			return err
		}
	}
}
