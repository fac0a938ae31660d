package server

import (
	"context"
	"fmt"
	"time"

	"ringlog/broker"
)

const (
	// tokenQuorumTimeout covers an election, and is shorter than the time that a client has for its login.
	tokenQuorumTimeout = 5 * time.Second
	tokenRetryInterval = 200 * time.Millisecond
)

// tokenStore implements security.TokenStore.
type tokenStore struct {
	*broker.Broker
	server *Server
}

// MayLag also counts a lost lease, since a process that was frozen has not compared its metadata yet.
func (t tokenStore) MayLag() bool {
	s := t.server
	return s.cluster != nil && (!s.cluster.LeaseValid() || s.expiry.time.Load().DoubtsSettings())
}

func (t tokenStore) Confirm(ctx context.Context) error {
	if t.server.cluster == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tokenQuorumTimeout)
	defer cancel()
	for {
		_, err := t.server.cluster.ConfirmedImage(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("server: cannot confirm that the delegation tokens are current: %w: %w", err, ctx.Err())
		case <-time.After(tokenRetryInterval):
		}
	}
}

// serveTokens enables delegation tokens and checks them periodically.
func (s *Server) serveTokens() {
	interval := s.config.authority.ServeTokens(tokenStore{s.broker, s})
	s.background.Go(func() {
		for reported := 0; ; {
			count := s.config.authority.TokensOfOtherKeys()
			if count > reported {
				s.config.Logger.Warn("this broker rejects delegation tokens that were issued under another key", "tokens", count,
					"remedy", "give every broker the same delegation.token.secret.key; after a rotation, create new tokens")
			}
			reported = count
			select {
			case <-s.stopping:
				return
			case <-time.After(interval):
				s.removeExpiredTokens()
			}
		}
	})
}

func (s *Server) removeExpiredTokens() {
	ctx, cancel := context.WithTimeout(context.Background(), tokenQuorumTimeout)
	defer cancel()
	if err := s.config.authority.RemoveExpiredTokens(ctx); err != nil {
		s.config.Logger.Info("removal of expired delegation tokens postponed", "error", err)
	}
}
