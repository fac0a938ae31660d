package server

import (
	"context"
	"fmt"
	"time"

	"ringlog/broker"
	"ringlog/internal/base/pacing"
)

const (
	// tokenQuorumTimeout covers an election, and is shorter than the time that a client has for its login.
	tokenQuorumTimeout = 5 * time.Second
	tokenRetryInterval = 200 * time.Millisecond

	tokenConfirmInterval = time.Second
	// tokenLeaseMin outlasts a controller failover, also with a short broker.session.timeout.ms.
	tokenLeaseMin = 9 * time.Second
)

// tokenStore implements security.TokenStore.
type tokenStore struct {
	*broker.Broker
	server *Server
	lease  time.Duration // how long a confirmation of the metadata keeps token sessions open
}

func (t tokenStore) TrustedFor() time.Duration {
	if t.server.cluster == nil {
		return t.lease
	}
	return t.lease - t.server.cluster.SinceConfirmed()
}

// MayLag also counts a lost lease, since a process that was frozen has not compared its metadata yet.
func (t tokenStore) MayLag() bool {
	s := t.server
	return s.cluster != nil && (t.TrustedFor() < t.lease/2 || !s.cluster.LeaseValid() || s.expiry.time.Load().DoubtsSettings())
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
		if pacing.Sleep(ctx, tokenRetryInterval) != nil {
			return fmt.Errorf("server: cannot confirm that the delegation tokens are current: %w: %w", err, ctx.Err())
		}
	}
}

// keepConfirming extends TrustedFor while there are tokens.
func (t tokenStore) keepConfirming(ctx context.Context) {
	for {
		if pacing.Sleep(ctx, tokenConfirmInterval) != nil {
			return
		}
		if len(t.Image().Access().Tokens) > 0 {
			_ = t.Confirm(ctx) // the sessions close if it keeps failing
		}
	}
}

// serveTokens enables delegation tokens and checks them periodically.
func (s *Server) serveTokens() {
	store := tokenStore{s.broker, s, max(s.config.millis("broker.session.timeout.ms"), tokenLeaseMin)}
	interval := s.config.authority.ServeTokens(store)
	ctx, cancel := context.WithCancel(context.Background())
	if s.cluster != nil {
		s.background.Go(func() { store.keepConfirming(ctx) })
	}
	s.background.Go(func() {
		defer cancel()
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
