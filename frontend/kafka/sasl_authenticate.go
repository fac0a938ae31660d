package kafka

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend"
	"ringlog/frontend/security"
)

// allowedBeforeAuthentication reports whether an API is part of connection setup.
func allowedBeforeAuthentication(key kmsg.Key) bool {
	return key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate
}

func saslAuthenticate(ctx context.Context, c *call, request *kmsg.SASLAuthenticateRequest, response *kmsg.SASLAuthenticateResponse) {
	token, lifetime, err := c.session.security.Step(ctx, request.SASLAuthBytes)
	if err != nil && c.session.protocol.closeOnFailedLogin || errors.Is(err, security.ErrRetryLogin) {
		c.session.conn.Close(err)
	}
	response.SASLAuthBytes, response.SessionLifetimeMillis = token, lifetime.Milliseconds()
	response.ErrorCode, response.ErrorMessage = c.answerTo(err)
}

// receiveToken handles the frames without a header that follow SaslHandshake version 0.
func (s *session) receiveToken(token []byte) error {
	if err := s.security.Admit(true); err != nil {
		return err
	}
	if taken, err := s.security.TryLastToken(s.ctx, token); taken {
		s.bareTokens.Store(false)
		return err
	}
	turn := s.conn.Turn(nil)
	go func() {
		defer s.contain(int16(kmsg.SASLAuthenticate), 0)
		response, _, err := s.security.Step(s.ctx, token)
		if err != nil {
			s.conn.Close(err)
			return
		}
		s.bareTokens.Store(s.security.NeedsSASL())
		turn.Complete(frontend.Reply{Parts: [][]byte{binary.BigEndian.AppendUint32(nil, uint32(len(response))), response}})
	}()
	return nil
}
