package security

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"ringlog/meta"
)

// Errors of token requests.
var (
	ErrTokensDisabled  = errors.New("security: delegation tokens need a broker with " + tokenSecretKey)
	ErrTokenConnection = errors.New("security: token requests need a direct connection that is authenticated without a token")
	ErrTokenDenied     = errors.New("security: delegation token authorization failed")
	ErrTokenOwner      = errors.New("security: the principal may not renew or expire this delegation token")
	ErrPrincipalType   = errors.New("security: owners and renewers must be of type User")
)

var errTicketExpired = fmt.Errorf("%w: the Kerberos ticket of this connection has expired", ErrTokenDenied)

// SignedToken is a token with its HMAC, which is empty if the token was issued under another key.
type SignedToken struct {
	meta.Token
	HMAC meta.Secret
}

// tokenIssuer returns the issuer if the connection may make token requests. A relayed session may not, because its
// listener has neither SASL nor TLS.
func (s *Session) tokenIssuer() (*tokenIssuer, error) {
	if s == nil {
		return nil, ErrTokenConnection
	}
	id, issuer := s.who(), &s.listener.authority.issuer
	switch {
	case id == nobody || id == anonymous || id.token != "" || len(s.listener.mechanisms) == 0 && s.listener.TLS == nil:
		return nil, s.denyTokenRequest(ErrTokenConnection)
	case s.lostPassword(id):
		return nil, s.closeOutdatedLogin(meta.ErrTokenRequester)
	case !id.ticketExpires.IsZero() && time.Now().After(id.ticketExpires): // the KDC may have disabled the user
		return nil, s.closeOutdatedLogin(errTicketExpired)
	case !issuer.enabled():
		return nil, ErrTokensDisabled
	}
	return issuer, nil
}

// lostPassword is identity.outdated with the current users. It reads no metadata for any other login.
func (s *Session) lostPassword(id *identity) bool {
	return id.stored.user != "" && id.outdated(s.access())
}

// closeOutdatedLogin makes the client log in again, which succeeds if only the salt or the ticket has changed.
func (s *Session) closeOutdatedLogin(reason error) error {
	s.conn.Close(reason)
	return s.denyTokenRequest(reason)
}

// currentTokenIssuer is tokenIssuer after this broker has caught up with the metadata.
func (s *Session) currentTokenIssuer(ctx context.Context) (*tokenIssuer, error) {
	issuer, err := s.tokenIssuer()
	if err != nil {
		return nil, err
	}
	if err := s.chargeTokenRequest(); err != nil {
		return nil, err
	}
	if err := issuer.store().Confirm(ctx); err != nil {
		return nil, err
	}
	return s.tokenIssuer()
}

func (s *Session) denyTokenRequest(reason error) error {
	s.audit(eventDenied, reason.Error())
	return reason
}

func (s *Session) auditTokenChange(detail string) {
	s.audit(eventChanged, detail)
	s.auditQueue().Flush(auditWait)
}

// limitPeriod takes a period that is not positive for the limit.
func limitPeriod(millis, limit int64) int64 {
	if millis <= 0 {
		return limit
	}
	return min(millis, limit)
}

func newTokenID() string {
	var id [16]byte
	rand.Read(id[:])
	id[0] &= 0x7f // an id that starts with a dash would look like a flag
	return base64.RawURLEncoding.EncodeToString(id[:])
}

var (
	subjectStart = regexp.MustCompile(`^User:([A-Z]+|[\d.]+)=[^=]`)
	// directoryAttribute matches types that oneSpelling lacks, but that every spelling names alike.
	directoryAttribute = regexp.MustCompile(`([:,])(DC|UID)=`)
)

// hasOtherSpellings reports whether a principal is a subject that a Deny ACL may name differently. Only the
// certificate gives those names.
func hasOtherSpellings(principal string) bool {
	return subjectStart.MatchString(principal) && !oneSpelling.MatchString(directoryAttribute.ReplaceAllString(principal, "${1}CN="))
}

// CreateToken issues a token. An owner other than the client requires CreateTokens on that user.
func (s *Session) CreateToken(ctx context.Context, owner string, renewers []string, lifetimeMillis int64) (SignedToken, error) {
	issuer, err := s.currentTokenIssuer(ctx)
	if err != nil {
		return SignedToken{}, err
	}
	id := s.who()
	t := meta.Token{ID: newTokenID(), Owner: owner, Requester: id.principal, Renewers: renewers, IssuedMillis: issuer.now(), MaxMillis: math.MaxInt64}
	if id.is(owner) {
		t.Owner, t.OwnerAlias, t.OwnerDeniedAs = id.principal, id.alias, id.deniedAs
	} else if err := s.decide(meta.OpCreateTokens, meta.ACLUser, owner); err != nil {
		return SignedToken{}, err
	} else if hasOtherSpellings(owner) {
		return SignedToken{}, s.denyTokenRequest(fmt.Errorf("%w: the subject %.256q has several spellings, so it must create its own tokens", ErrTokenDenied, owner))
	}
	if otherType := func(p string) bool { return !strings.HasPrefix(p, userPrefix) }; otherType(owner) || slices.ContainsFunc(renewers, otherType) {
		return SignedToken{}, ErrPrincipalType
	}
	if err := s.auditAuthorized(meta.OpCreateTokens, meta.ACLUser, t.Owner); err != nil {
		return SignedToken{}, err
	}
	mac := issuer.sign(t.ID)
	t.Digest, t.MaxMillis = tokenDigest(mac), t.ExpiryAfter(t.IssuedMillis, limitPeriod(lifetimeMillis, issuer.lifetimeMillis))
	t.ExpiresMillis = t.ExpiryAfter(t.IssuedMillis, issuer.expiryMillis)
	command := meta.CreateToken{Token: t, ByStoredUser: id.stored.user != ""}
	err = s.storeToken(ctx, command)
	if errors.Is(err, meta.ErrTokenLimit) && s.listener.authority.RemoveExpiredTokens(ctx) == nil {
		err = s.storeToken(ctx, command)
	}
	if err != nil {
		return SignedToken{}, err
	}
	s.auditTokenChange(fmt.Sprintf("create delegation token %s of %q with renewers %q", t.ID, t.Owner, t.Renewers))
	if s.lostPassword(id) { // during the commit; nobody has the HMAC yet
		return SignedToken{}, s.closeOutdatedLogin(meta.ErrTokenRequester)
	}
	return SignedToken{t, meta.Secret(mac)}, nil
}

// RenewToken is ExpireToken with a positive period of at most delegation.token.expiry.time.ms.
func (s *Session) RenewToken(ctx context.Context, hmacOrID []byte, periodMillis int64) (expiresMillis int64, err error) {
	issuer, err := s.tokenIssuer()
	if err != nil {
		return 0, err
	}
	return s.ExpireToken(ctx, hmacOrID, limitPeriod(periodMillis, issuer.expiryMillis))
}

// ExpireToken makes a token expire after a period, or removes it if that is negative. Naming a token by its id is an
// extension of Kafka's protocol, with which Alter on the cluster also permits the removal.
func (s *Session) ExpireToken(ctx context.Context, hmacOrID []byte, periodMillis int64) (expiresMillis int64, err error) {
	issuer, err := s.currentTokenIssuer(ctx)
	if err != nil {
		return 0, err
	}
	tokens, digest := s.access().Tokens, tokenDigest(hmacOrID)
	at := slices.IndexFunc(tokens, func(t *meta.Token) bool { return t.Digest == digest || t.ID == string(hmacOrID) })
	if at < 0 {
		return 0, meta.ErrTokenNotFound
	}
	t := tokens[at]
	revokes := periodMillis < 0 && t.ID == string(hmacOrID) && s.Allows(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName)
	if id := s.who(); !revokes && !id.is(t.Owner) && !slices.ContainsFunc(t.Renewers, id.is) {
		s.auditDecision(eventDenied, meta.OpAlter, meta.ACLDelegationToken, t.ID)
		return 0, ErrTokenOwner
	}
	if err := s.auditAuthorized(meta.OpAlter, meta.ACLDelegationToken, t.ID); err != nil {
		return 0, err
	}
	nowMillis := issuer.now()
	err = issuer.store().AlterTokens(ctx, meta.SetTokenExpiry{ID: t.ID, NowMillis: nowMillis, PeriodMillis: periodMillis})
	if !Committed(err) {
		return 0, err
	}
	expiresMillis = t.ExpiryAfter(nowMillis, max(periodMillis, 0))
	s.auditTokenChange(fmt.Sprintf("expire delegation token %s of %q in %d ms", t.ID, t.Owner, max(expiresMillis-nowMillis, 0)))
	if err != nil {
		return 0, err
	}
	return expiresMillis, nil
}

// involves reports whether the owner, the requester or a renewer matches.
func involves(t *meta.Token, matches func(principal string) bool) bool {
	return matches(t.Owner) || matches(t.Requester) || slices.ContainsFunc(t.Renewers, matches)
}

// DescribeTokens returns the tokens that the client may see and whose owner, requester or renewer is wanted.
func (s *Session) DescribeTokens(ctx context.Context, wanted func(principal string) bool) (tokens []SignedToken, err error) {
	issuer, err := s.currentTokenIssuer(ctx)
	if err != nil {
		return nil, err
	}
	otherOwners := map[string]bool{}
	for _, t := range s.access().Tokens {
		if involves(t, wanted) && (involves(t, s.who().is) ||
			s.Allows(meta.OpDescribe, meta.ACLDelegationToken, t.ID) || s.Allows(meta.OpDescribeTokens, meta.ACLUser, t.Owner)) {
			tokens = append(tokens, SignedToken{*t, meta.Secret(issuer.hmacOf(t))})
			if !s.who().is(t.Owner) {
				otherOwners[t.Owner] = true
			}
		}
	}
	if len(otherOwners) > 0 { // the client can now log in as them
		if err := s.auditAuthorized(meta.OpDescribeTokens, meta.ACLUser, strings.Join(slices.Sorted(maps.Keys(otherOwners)), ";")); err != nil {
			return nil, err
		}
	}
	return tokens, nil
}
