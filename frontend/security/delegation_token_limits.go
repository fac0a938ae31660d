package security

import (
	"context"
	"fmt"
	"time"

	"ringlog/meta"
)

// Limits for all but super users. The counts are below the total that package meta allows.
const (
	tokenRequestRate       = "token_request_rate" // names a bucket; it cannot be set as a quota
	tokenRequestsPerSecond = 20

	tokensCrowded         = 8000 // from this total on, tokensPerOwnerCrowded applies
	tokensPerOwnerCrowded = 10
	tokensUnreserved      = 9000
)

func (s *Session) isSuperUser() bool { return s.Enforcing() && s.unrestricted() }

// chargeTokenRequest limits a user over all its connections, because each request reaches the quorum.
func (s *Session) chargeTokenRequest() error {
	if s.isSuperUser() {
		return nil
	}
	a := s.listener.authority
	quota := meta.Quota{QuotaEntity: meta.QuotaEntity{User: s.principal()}, Key: tokenRequestRate, Value: tokenRequestsPerSecond}
	_, err := a.buckets.charge(quota, 1, noDebt, time.Now())
	if err != nil {
		a.Metrics.Throttles.Add(1)
	}
	return err
}

// storeToken commits a token unless it would take the room that is kept for other users.
func (s *Session) storeToken(ctx context.Context, command meta.CreateToken) error {
	issuer := &s.listener.authority.issuer
	pending := int(issuer.creating.Add(1)) - 1
	defer issuer.creating.Add(-1)
	tokens, owned := s.access().Tokens, pending
	for _, t := range tokens {
		if t.Owner == command.Token.Owner {
			owned++
		}
	}
	total := len(tokens) + pending
	if !s.isSuperUser() && (total >= tokensUnreserved || total >= tokensCrowded && owned >= tokensPerOwnerCrowded) {
		return fmt.Errorf("%w: the remaining ones are reserved for other users", meta.ErrTokenLimit)
	}
	return issuer.store().AlterTokens(ctx, command)
}
