package security

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"

	"ringlog/meta"
)

var errTokenKey = errors.New("the delegation token was issued under another " + tokenSecretKey + " than this broker's")

var errTokenLost = errors.New("the delegation token is no longer valid")

var errTokenUnconfirmed = errors.New("security: this broker cannot confirm with the quorum that the delegation token is still valid")

// scram lets the client's first message choose between users and tokens, so that their names cannot be confused.
func (s *Session) scram(mechanism int8) exchange {
	var chosen exchange
	return func(ctx context.Context, message string) (step, error) {
		if chosen == nil && asksForToken(message) {
			chosen = s.scramWithToken(mechanism)
		} else if chosen == nil {
			chosen = s.scramWithPassword(mechanism)
		}
		return chosen(ctx, message)
	}
}

func asksForToken(clientFirst string) bool {
	const extensionsAt = 4 // after the channel binding, the authorization id, the user and the nonce
	fields := strings.Split(clientFirst, ",")
	return slices.ContainsFunc(fields[min(extensionsAt, len(fields)):], func(f string) bool { return strings.EqualFold(f, "tokenauth=true") })
}

// scramWithToken checks the proof before the metadata. A client without an HMAC thus cannot learn which tokens exist,
// or make the broker call the controller.
func (s *Session) scramWithToken(mechanism int8) exchange {
	issuer, salt := &s.listener.authority.issuer, meta.Secret(rand.Text())
	next := scramConversation(mechanism, func(id string) meta.Credential {
		c := meta.Credential{User: id, Mechanism: mechanism, Iterations: iterationsMin, Salt: salt}
		if keyed, err := withPassword(c, base64.StdEncoding.EncodeToString(issuer.sign(id))); err == nil {
			return keyed
		}
		return c // matches no proof
	})
	return func(ctx context.Context, message string) (step, error) {
		if !issuer.enabled() {
			return step{}, ErrTokensDisabled
		}
		result, err := next(message)
		if len(result.user) != meta.TokenIDBytes {
			return step{}, errMalformed // not named in the audit log, since it may be the HMAC
		}
		if err == nil && result.done {
			return s.admitToken(ctx, result)
		}
		if t := s.access().Token(result.user); errors.Is(err, errPassword) && t != nil && issuer.hmacOf(t) == nil {
			err = errTokenKey
		}
		return result, err
	}
}

// admitToken turns a verified proof for a token into a login of its owner.
func (s *Session) admitToken(ctx context.Context, proof step) (step, error) {
	a := s.listener.authority
	t, err := a.validToken(proof.user)
	if err != nil || a.issuer.store().MayLag() { // the token may just have been created, renewed or removed
		if err := a.issuer.store().Confirm(ctx); err != nil {
			s.conn.Close(err) // clients retry after a disconnect, but give up after a failed login
			return proof, err
		}
		t, err = a.validToken(proof.user)
	}
	switch {
	case err != nil:
		return proof, err
	case a.issuer.hmacOf(t) == nil:
		return proof, errTokenKey
	case proof.actAs != "" && proof.actAs != t.ID:
		return proof, errImpersonate
	}
	s.tokenWatch.Do(s.watchToken)
	expires := time.Now().Add(boundedDuration(t.ExpiresMillis - a.issuer.now()))
	return step{response: proof.response, done: true, user: strings.TrimPrefix(t.Owner, userPrefix), expires: expires, token: t}, nil
}

func (a *Authority) validToken(id string) (*meta.Token, error) {
	switch t := a.Image().Access().Token(id); {
	case t == nil:
		return nil, meta.ErrTokenNotFound
	case !t.ValidAt(a.issuer.now()):
		return nil, meta.ErrTokenExpired
	case a.isTokenWithdrawn(t):
		return nil, errWithdrawn
	default:
		return t, nil
	}
}

// isTokenWithdrawn also covers a token that a withdrawn user got from the restored quorum.
func (a *Authority) isTokenWithdrawn(t *meta.Token) bool {
	user := func(principal string) bool {
		name := strings.TrimPrefix(principal, userPrefix)
		return a.isWithdrawn(storedCredential{name, scramSHA256}) || a.isWithdrawn(storedCredential{name, scramSHA512})
	}
	w := a.withdrawn.Load()
	return w != nil && (w.tokens[t.ID] || user(t.Owner) || user(t.Requester))
}

// closeIfUnconfirmed closes a token's connection if this broker may have missed a revocation. Clients retry after a
// disconnect, but not after a denial.
func (s *Session) closeIfUnconfirmed(id *identity) bool {
	if id.token == "" || s.listener.authority.issuer.store().TrustedFor() > 0 {
		return false
	}
	s.conn.Close(errTokenUnconfirmed)
	return true
}

// watchToken covers a connection that is idle or only waits for records.
func (s *Session) watchToken() {
	switch id := s.who(); {
	case s.closed.Load(), s.closeIfUnconfirmed(id):
	case s.listener.authority.lostToken(id):
		s.conn.Close(errTokenLost)
	default:
		time.AfterFunc(time.Second, s.watchToken)
	}
}

// lostToken reports whether a login used a token that is no longer valid.
func (a *Authority) lostToken(id *identity) bool {
	if id.token == "" {
		return false
	}
	_, err := a.validToken(id.token)
	return err != nil
}

func (id *identity) setToken(t *meta.Token) {
	if t != nil {
		id.token, id.alias, id.deniedAs = t.ID, t.OwnerAlias, t.OwnerDeniedAs
		id.nameOnly = t.Requester != t.Owner
	}
}

// deniesPossibleSpelling reports whether one of the ACLs denies a name that the certificate of a token's owner might have.
// A stored user is exempt, because its own logins have only one name.
func (s *Session) deniesPossibleSpelling(access *meta.Access, acls []meta.ACL, op meta.Operation) bool {
	owner, mapped := s.principal(), s.listener.authority.mapsSubjects
	if access.HasUser(owner) || !mapped && !subjectStart.MatchString(owner) {
		return false
	}
	return slices.ContainsFunc(acls, func(a meta.ACL) bool {
		name := a.Principal
		a.Principal = owner
		return a.Deny && s.applies(&a, op) && (mapped || hasOtherSpellings(name))
	})
}
