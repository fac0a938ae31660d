package kerberos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/gssapi"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/chksumtype"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/flags"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
	"github.com/twmb/franz-go/pkg/sasl"
)

const (
	// ticketReuse is short, so that a client soon follows a change of the service's key.
	ticketReuse    = time.Minute
	kdcRetryPause  = 10 * time.Second
	cachedHostsMax = 1024
)

// ErrNoTicket is a client's failure before it sends anything to the broker.
var ErrNoTicket = errors.New("cannot get a Kerberos ticket")

var errServerIdentity = errors.New("the broker did not prove its Kerberos identity")

// initiator is the client's sasl.Mechanism. It gets tickets when connections need them.
type initiator struct {
	fetch   func(host string) (ticket, error)
	lock    chan struct{} // held during a fetch; guards tickets
	tickets map[string]cachedTicket
}

type cachedTicket struct {
	ticket  ticket
	err     error
	refresh time.Time
}

// NewMechanism returns a mechanism that logs in to service/HOST, with mutual authentication.
func NewMechanism(environment Environment, from Credentials, service string) (sasl.Mechanism, error) {
	c, err := environment.load()
	if err != nil {
		return nil, err
	}
	if !from.UseCache {
		who, err := c.parsePrincipal(from.Principal)
		if err == nil && from.Keytab != "" {
			_, err = c.readKeys(from.Keytab, who)
		}
		if err != nil {
			return nil, err
		}
	}
	return newInitiator(func(host string) (ticket, error) {
		t, err := c.serviceTicket(from, service, host)
		if err != nil {
			return t, fmt.Errorf("%w for %s/%s: %v", ErrNoTicket, service, host, err)
		}
		return t, nil
	}), nil
}

func newInitiator(fetch func(host string) (ticket, error)) *initiator {
	return &initiator{fetch, make(chan struct{}, 1), map[string]cachedTicket{}}
}

func (*initiator) Name() string { return Mechanism }

func (i *initiator) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	select {
	case i.lock <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	result := make(chan cachedTicket, 1)
	go func() { // the library takes no context
		result <- i.ticketFor(strings.ToLower(strings.TrimSuffix(host, ".")), time.Now)
		<-i.lock
	}()
	select {
	case r := <-result:
		if r.err != nil {
			return nil, nil, r.err
		}
		return initiate(r.ticket)
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("%w: no response from the KDC: %w", ErrNoTicket, ctx.Err())
	}
}

// ticketFor keeps using an unexpired ticket while it cannot get a new one.
func (i *initiator) ticketFor(host string, now func() time.Time) cachedTicket {
	cached := i.tickets[host]
	if now().Before(cached.refresh) {
		return cached
	}
	fresh, err := i.fetch(host)
	switch at := now(); {
	case err == nil:
		cached = cachedTicket{ticket: fresh, refresh: at.Add(min(ticketReuse, fresh.expires.Sub(at)/2))}
	case at.Before(cached.ticket.expires):
		cached.refresh = at.Add(min(ticketReuse, cached.ticket.expires.Sub(at)))
	default:
		cached = cachedTicket{err: err, refresh: at.Add(kdcRetryPause)}
	}
	if len(i.tickets) >= cachedHostsMax {
		clear(i.tickets)
	}
	i.tickets[host] = cached
	return cached
}

type clientSession struct {
	authenticator  types.Authenticator
	negotiation    negotiation
	serverVerified bool
}

func initiate(t ticket) (sasl.Session, []byte, error) {
	authenticator, err := types.NewAuthenticator(t.client.realm, t.client.name())
	if err != nil {
		return nil, nil, err
	}
	checksum := make([]byte, checksumBytes)
	binary.LittleEndian.PutUint32(checksum, bindingBytes)
	binary.LittleEndian.PutUint32(checksum[checksumFlagsOffset:], gssapi.ContextFlagMutual|gssapi.ContextFlagInteg)
	authenticator.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: checksum}
	request, err := messages.NewAPReq(t.sealed, t.key, authenticator)
	if err != nil {
		return nil, nil, err
	}
	types.SetFlag(&request.APOptions, flags.APOptionMutualRequired)
	encoded, err := request.Marshal()
	if err == nil {
		encoded, err = frame(requestToken, encoded)
	}
	return &clientSession{authenticator: authenticator, negotiation: negotiation{key: t.key, sequence: uint32(authenticator.SeqNumber)}}, encoded, err
}

func (s *clientSession) Challenge(message []byte) (done bool, response []byte, err error) {
	defer recoverAs(&err, errMalformed)
	if s.serverVerified {
		if err = s.negotiation.verify(message); err == nil {
			response, err = s.negotiation.message()
		}
		return err == nil, response, err
	}
	var reply messages.APRep
	if reply.Unmarshal(unframe(replyToken, message)) != nil || reply.DecryptEncPart(s.negotiation.key) != nil {
		return false, nil, errServerIdentity
	}
	proof := reply.DecryptedEncPart
	if proof.CTime.Unix() != s.authenticator.CTime.Unix() || proof.Cusec != s.authenticator.Cusec {
		return false, nil, errServerIdentity
	}
	if len(proof.Subkey.KeyValue) > 0 {
		s.negotiation.key, s.negotiation.flags = proof.Subkey, acceptorSubkey
	}
	s.serverVerified = true
	return false, nil, nil
}
