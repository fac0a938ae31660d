package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var errNoAuthentication = errors.New("kafka: this listener has no SASL: clients connect with security.protocol=PLAINTEXT or SSL")

func saslHandshake(_ context.Context, c *call, request *kmsg.SASLHandshakeRequest, response *kmsg.SASLHandshakeResponse) {
	s, err := c.session.security, errNoAuthentication
	if response.SupportedMechanisms = s.Mechanisms(); len(s.Mechanisms()) > 0 {
		err = s.Begin(request.Mechanism)
	}
	response.ErrorCode = c.failed(err)
	c.session.bareTokens.Store(err == nil && request.Version == 0 && s.NeedsSASL())
}
