package meta

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
)

const (
	// TokenIDBytes is the length of a token id, which is a UUID in Kafka's notation.
	TokenIDBytes = 22

	tokensMax         = 10_000 // the ids of all must fit a Withdrawal
	tokensPerOwnerMax = 1000
	tokenNameBytesMax = 4096 // of all principals of a token together
	// tokenSkewMillis is how far in the future a token may have been issued.
	tokenSkewMillis = 3_600_000
)

// Errors of the token commands.
var (
	ErrTokenNotFound  = errors.New("meta: the delegation token does not exist")
	ErrTokenExpired   = errors.New("meta: the delegation token has expired")
	ErrTokenLimit     = errors.New("meta: too many delegation tokens")
	ErrTokenRequester = errors.New("meta: the user of this connection was deleted or has a new password")
)

// Token is a delegation token without its HMAC. Principals are written as in an ACL, and times are Unix milliseconds.
type Token struct {
	ID string
	// Digest is the SHA-256 of the HMAC. It recognizes the HMAC and is of no use for a login.
	Digest           Secret
	Owner, Requester string
	Renewers         []string
	// OwnerAlias and OwnerDeniedAs are other spellings of a certificate's subject: for all ACLs, and for Deny ACLs.
	OwnerAlias    string
	OwnerDeniedAs []string

	IssuedMillis, ExpiresMillis, MaxMillis int64
}

// ValidAt is also false for a token from a clock that was far ahead, which would outlast the maximum lifetime.
func (t *Token) ValidAt(nowMillis int64) bool {
	return nowMillis < t.ExpiresMillis && t.IssuedMillis <= nowMillis+tokenSkewMillis
}

// ExpiryAfter returns the end of a period that is not negative, and at most MaxMillis.
func (t *Token) ExpiryAfter(nowMillis, periodMillis int64) int64 {
	return min(t.MaxMillis, nowMillis+min(periodMillis, math.MaxInt64-nowMillis))
}

func (a *Access) findToken(id string) (at int, found bool) {
	return slices.BinarySearchFunc(a.Tokens, id, func(t *Token, id string) int { return cmp.Compare(t.ID, id) })
}

// Token returns a token, which may have expired, or nil.
func (a *Access) Token(id string) *Token {
	if at, found := a.findToken(id); found {
		return a.Tokens[at]
	}
	return nil
}

// HasUser reports whether a principal has a stored credential.
func (a *Access) HasUser(principal string) bool {
	user := strings.TrimPrefix(principal, "User:")
	_, found := slices.BinarySearchFunc(a.Credentials, user, func(c Credential, user string) int { return cmp.Compare(c.User, user) })
	return found
}

// TokensOf returns the tokens whose HMAC a principal has received: those that it owns, or has requested for others.
func (a *Access) TokensOf(principal string) (tokens []*Token) {
	for _, t := range a.Tokens {
		if t.Owner == principal || t.Requester == principal {
			tokens = append(tokens, t)
		}
	}
	return tokens
}

func (i *Image) setTokens(tokens []*Token) {
	next := *i.Access()
	if next.Tokens = nil; len(tokens) > 0 {
		next.Tokens = tokens
	}
	i.access = &next
}

// removeTokens keeps the Access if nothing matches, so that what is cached for it stays valid.
func (i *Image) removeTokens(matches func(*Token) bool) {
	if tokens := i.Access().Tokens; slices.ContainsFunc(tokens, matches) {
		i.setTokens(slices.DeleteFunc(slices.Clone(tokens), matches))
	}
}

// removeTokensOfDeletedUsers includes the tokens that such a user requested for others, since it knows their HMACs.
func (i *Image) removeTokensOfDeletedUsers(before *Access) {
	deleted := func(principal string) bool { return before.HasUser(principal) && !i.Access().HasUser(principal) }
	i.removeTokens(func(t *Token) bool { return deleted(t.Owner) || deleted(t.Requester) })
}

// TokenCommand is a CreateToken, a SetTokenExpiry or a RemoveExpiredTokens. Its result is an Applied.
type TokenCommand interface {
	Command
	changesTokens()
}

func (CreateToken) changesTokens()         {}
func (SetTokenExpiry) changesTokens()      {}
func (RemoveExpiredTokens) changesTokens() {}

// CreateToken adds a token.
type CreateToken struct {
	Token Token
	// ByStoredUser says that the requester logged in with a Credential, and so must still have one.
	ByStoredUser bool
}

func (command CreateToken) apply(c *change) (Result, error) {
	t, access, owned := &command.Token, c.next.Access(), 0
	for _, other := range access.Tokens {
		if other.Owner == t.Owner {
			owned++
		}
	}
	names := slices.Concat([]string{t.Owner, t.Requester, t.OwnerAlias}, t.Renewers, t.OwnerDeniedAs)
	at, exists := access.findToken(t.ID)
	switch {
	case exists || len(t.ID) != TokenIDBytes:
		return nil, fmt.Errorf("%w: a token needs an unused id of %d bytes", ErrInvalidRequest, TokenIDBytes)
	case len(strings.Join(names, ",")) > tokenNameBytesMax:
		return nil, fmt.Errorf("%w: the principals of a token exceed %d bytes", ErrInvalidRequest, tokenNameBytesMax)
	case command.ByStoredUser && !access.HasUser(t.Requester):
		return nil, ErrTokenRequester
	case owned >= tokensPerOwnerMax || len(access.Tokens) >= tokensMax:
		return nil, fmt.Errorf("%w: the limits are %d per owner and %d in total", ErrTokenLimit, tokensPerOwnerMax, tokensMax)
	}
	c.next.setTokens(slices.Insert(slices.Clone(access.Tokens), at, t))
	return c.applied(), nil
}

// SetTokenExpiry makes a valid token expire after a period. A negative period removes the token, valid or not.
type SetTokenExpiry struct {
	ID                      string
	NowMillis, PeriodMillis int64
}

func (command SetTokenExpiry) apply(c *change) (Result, error) {
	tokens := slices.Clone(c.next.Access().Tokens)
	switch at, found := c.next.Access().findToken(command.ID); {
	case !found:
		return nil, ErrTokenNotFound
	case command.PeriodMillis < 0:
		tokens = slices.Delete(tokens, at, at+1)
	case !tokens[at].ValidAt(command.NowMillis):
		return nil, ErrTokenExpired
	default:
		changed := *tokens[at]
		changed.ExpiresMillis = changed.ExpiryAfter(command.NowMillis, command.PeriodMillis)
		tokens[at] = &changed
	}
	c.next.setTokens(tokens)
	return c.applied(), nil
}

// RemoveExpiredTokens removes the tokens that are not valid at an agreed time.
type RemoveExpiredTokens struct{ NowMillis int64 }

func (command RemoveExpiredTokens) apply(c *change) (Result, error) {
	c.next.removeTokens(func(t *Token) bool { return !t.ValidAt(command.NowMillis) })
	return c.applied(), nil
}
