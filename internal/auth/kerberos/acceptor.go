package kerberos

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/gssapi"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/chksumtype"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/flags"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// ErrTransient marks a failed login that may succeed if the client tries again.
var ErrTransient = errors.New("the client may retry")

// ErrNotMutual may be shown to the client: it is returned only for a valid ticket with a current authenticator.
var ErrNotMutual = errors.New("the broker requires mutual authentication; in Java, set the client property javax.security.sasl.server.authentication=true")

var (
	errReplay      = errors.New("the authenticator was replayed")
	errNotYetValid = errors.New("the ticket is not yet valid")
	errExpired     = errors.New("the ticket has expired")
	errSkew        = errors.New("the client's clock differs by more than clockskew")
	errOtherClient = errors.New("the authenticator and the ticket name different clients")
	errCipher      = errors.New("the encryption type is not permitted")
)

// Acceptor verifies tickets for one service principal. It never contacts a KDC, and reads the keytab for every login.
type Acceptor struct {
	// RequireMutual rejects the logins that could be replays from another process with the same key.
	RequireMutual bool

	config  *config
	service principal
	keytab  string
	rules   Rules
	replays *ReplayCache
}

// NewAcceptor fails unless the keytab has a usable key for the service principal.
func NewAcceptor(environment Environment, service, keytab string, rules Rules, replays *ReplayCache) (a *Acceptor, err error) {
	a = &Acceptor{keytab: keytab, rules: rules, replays: replays}
	if a.config, err = environment.load(); err != nil {
		return nil, err
	}
	if a.config.defaultRealm == "" && !slices.ContainsFunc(rules, func(r rule) bool { return !r.isDefault }) {
		return nil, errors.New("the rule DEFAULT matches no principal without default_realm in krb5.conf; set KRB5_CONFIG to that file")
	}
	if a.service, err = a.config.parsePrincipal(service); err == nil {
		_, err = a.config.readKeys(keytab, a.service)
	}
	return a, err
}

type stage int

const (
	awaitingTicket stage = iota
	awaitingAcknowledgement
	awaitingLayer
)

// Exchange is the server's side of one login.
type Exchange struct {
	// Principal is set once the ticket is decrypted, for the audit log. User is set once the login is complete.
	Principal, User string
	// Expires is when the ticket stops being accepted.
	Expires time.Time

	acceptor    *Acceptor
	stage       stage
	client      principal
	negotiation negotiation
}

// Begin starts a login.
func (a *Acceptor) Begin() *Exchange { return &Exchange{acceptor: a} }

// AwaitsLast reports whether the next Step is the last one, which has no response and does not block.
func (e *Exchange) AwaitsLast() bool { return e.stage == awaitingLayer && e.User == "" }

// Step takes the client's next message. An error ends the exchange.
func (e *Exchange) Step(message []byte, now time.Time) (response []byte, err error) {
	defer recoverAs(&err, errMalformed)
	switch e.stage {
	case awaitingLayer:
		if err = e.negotiation.verify(message); err == nil {
			e.User, err = e.acceptor.rules.user(e.client, e.acceptor.config.defaultRealm)
		}
		return nil, err
	case awaitingTicket:
		var request messages.APReq
		if err := e.accept(&request, message, now); err != nil {
			return nil, err
		}
		if isMutual(&request.Authenticator) {
			e.stage = awaitingAcknowledgement
			return e.proveIdentity(&request)
		}
	}
	e.stage = awaitingLayer
	return e.negotiation.message()
}

// isMutual reads the encrypted flag. Anyone can change the one in the request's options.
func isMutual(authenticator *types.Authenticator) bool {
	return binary.LittleEndian.Uint32(authenticator.Cksum.Checksum[checksumFlagsOffset:])&gssapi.ContextFlagMutual != 0
}

// accept decodes message into request and checks it (RFC 4120, section 3.2.3).
func (e *Exchange) accept(request *messages.APReq, message []byte, now time.Time) error {
	a, ticket, authenticator := e.acceptor, &request.Ticket.DecryptedEncPart, &request.Authenticator
	started := a.replays.startedAt(now)
	if request.Unmarshal(unframe(requestToken, message)) != nil {
		return errMalformed
	}
	if err := a.decrypt(&request.Ticket); err != nil {
		return err
	}
	e.client = principal{ticket.CName.NameString, ticket.CRealm}
	e.Principal, e.Expires = e.client.String(), ticket.EndTime.Add(a.config.skew)
	if request.DecryptAuthenticator(ticket.Key) != nil {
		return errIntegrity
	}
	e.negotiation = negotiation{ticket.Key, sentByAcceptor, uint32(authenticator.SeqNumber)}
	if len(authenticator.SubKey.KeyValue) > 0 {
		e.negotiation.key = authenticator.SubKey
	}
	if err := a.config.permit(ticket.Key.KeyType, e.negotiation.key.KeyType); err != nil {
		return err
	}
	created := authenticator.CTime.Add(time.Duration(authenticator.Cusec) * time.Microsecond)
	earliest, latest := now.Add(-a.config.skew), now.Add(a.config.skew)
	switch {
	case authenticator.Cksum.CksumType != chksumtype.GSSAPI || len(authenticator.Cksum.Checksum) < checksumBytes:
		return errMalformed
	case !e.client.equal(principal{authenticator.CName.NameString, authenticator.CRealm}):
		return errOtherClient
	case created.Before(earliest) || created.After(latest):
		return errSkew
	case ticket.StartTime.After(latest) || ticket.Flags.At(flags.Invalid) != 0:
		return errNotYetValid
	case ticket.EndTime.Before(earliest):
		return errExpired
	case isMutual(authenticator):
		return nil // see proveIdentity
	case a.RequireMutual:
		return ErrNotMutual
	}
	login := acceptedLogin{Client: e.Principal, Digest: digestOf(request.EncryptedAuthenticator.Cipher), Created: created, Skew: a.config.skew}
	return a.replays.record(login, started, now)
}

// decrypt tries every key version, because keytabs for Active Directory often have wrong version numbers.
// As in Kafka, the key alone identifies the service: the name is not encrypted, and an account may have several.
func (a *Acceptor) decrypt(ticket *messages.Ticket) error {
	if err := a.config.permit(ticket.EncPart.EType); err != nil {
		return err
	}
	entries, err := a.config.readKeys(a.keytab, a.service)
	if err != nil {
		return fmt.Errorf("%w; %w", err, ErrTransient) // the file may be half written
	}
	for _, entry := range entries {
		if entry.Key.KeyType == ticket.EncPart.EType && ticket.Decrypt(entry.Key) == nil {
			return nil
		}
	}
	return fmt.Errorf("no key of %s decrypts the ticket for %.256q (key version %d, encryption type %d)",
		a.service, principal{ticket.SName.NameString, ticket.Realm}, ticket.EncPart.KVNO, ticket.EncPart.EType)
}

// proveIdentity returns the AP-REP. Its fresh key makes a recording of this login useless, also after a restart.
func (e *Exchange) proveIdentity(request *messages.APReq) ([]byte, error) {
	key := types.EncryptionKey{KeyType: e.negotiation.key.KeyType, KeyValue: make([]byte, len(e.negotiation.key.KeyValue))}
	rand.Read(key.KeyValue)
	e.negotiation = negotiation{key, sentByAcceptor | acceptorSubkey, 1}
	reply, err := messages.NewAPRep(request.Ticket.DecryptedEncPart.Key, messages.EncAPRepPart{
		CTime: request.Authenticator.CTime, Cusec: request.Authenticator.Cusec, Subkey: key, SequenceNumber: int64(e.negotiation.sequence),
	})
	if err != nil {
		return nil, err
	}
	encoded, err := reply.Marshal()
	if err != nil {
		return nil, err
	}
	return frame(replyToken, encoded)
}
