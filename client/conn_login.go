package client

// Renewing a SASL session. A broker closes a connection whose session has expired, which drops the records that were
// sent with AcksNone and the locks of running jobs. Each connection therefore asks how long its session lasts, and logs
// in again after about half of that, while its other requests continue. If that does not extend the session, as with a
// cached token, the attempts come closer together until the source has new credentials or the session ends.

import (
	"errors"
	"fmt"
	"time"

	"ringlog/internal/auth/securedial"
	wire "ringlog/internal/nativewire"
)

var errLoginRequired = fmt.Errorf("%w: the broker requires a SASL login", ErrAuthentication)

// renewSessions returns when the connection ends, or if its session does not expire. Brokers up to 0.9.0 do not say
// when it does.
func (c *conn) renewSessions() {
	for {
		var session wire.Session
		asked := time.Now()
		if c.callWhenAdmitted(wire.KindSession, &wire.Empty{}, &session) != nil || session.RemainingMillis <= 0 {
			return
		}
		remaining := time.Duration(session.RemainingMillis)*time.Millisecond - time.Since(asked)
		if !pause(c.ctx, jitter(max(remaining/2, retryBackoff))) {
			return
		}
		c.logInAgain()
	}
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
		if !errors.Is(err, ErrUnavailable) || !pause(c.ctx, retryBackoff) {
			return err
		}
	}
}
