package security

import (
	"errors"
	"net/netip"
	"time"

	"ringlog/frontend"
)

// Delegation has what another node needs to authorize, charge and audit a Caller's requests. It holds no secret and
// proves nothing, so a node accepts it only from its peers.
type Delegation struct {
	// Names are bytes because JSON would replace invalid UTF-8, which could give another user's name.
	Principal, Alias, StoredUser []byte
	DeniedAs                     [][]byte
	StoredMechanism              int8
	Expires                      time.Time `json:",omitzero"`
	Address                      netip.Addr
	Listener                     string
	ReadOnly                     bool
}

// DelegatedConn is a connection whose user another port has authenticated.
type DelegatedConn interface {
	frontend.SecureConn
	User() *Session
}

var errLoginEnded = errors.New("the login has expired, or its password was changed or deleted")

// CheckLogin fails once the caller's credentials are no longer valid. It is for work that outlasts its request.
func (c *Caller) CheckLogin() error {
	if c.session.checkIdentity(false) != nil || c.session.lostPassword(c.session.who()) {
		return errLoginEnded
	}
	return nil
}

// Delegation returns the caller's identity and restrictions.
func (c *Caller) Delegation() Delegation {
	s, id := c.session, c.session.who()
	d := Delegation{
		Principal: []byte(id.principal), Alias: []byte(id.alias), StoredUser: []byte(id.stored.user), StoredMechanism: id.stored.mechanism,
		Expires: id.expires, Address: s.address, Listener: s.listener.name, ReadOnly: s.readOnly,
	}
	for _, name := range id.deniedAs {
		d.DeniedAs = append(d.DeniedAs, []byte(name))
	}
	return d
}

// Delegated returns an authenticated session for a caller of any node.
func (a *Authority) Delegated(d Delegation, conn frontend.SecureConn) *Session {
	id := &identity{principal: string(d.Principal), alias: string(d.Alias), expires: d.Expires, stored: storedCredential{string(d.StoredUser), d.StoredMechanism}}
	for _, name := range d.DeniedAs {
		id.deniedAs = append(id.deniedAs, string(name))
	}
	s := &Session{sessionState: &sessionState{listener: &Listener{authority: a, name: d.Listener}, conn: conn, address: d.Address, readOnly: d.ReadOnly}}
	s.identity.Store(id)
	return s
}
