package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/client"
	"github.com/oiweiwei/gokrb5.fork/v9/credentials"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

const kdcDialTimeout = 3 * time.Second

var otherCacheType = regexp.MustCompile(`^(?:KEYRING|KCM|DIR|API|MEMORY|MSLSA):`)

// Credentials say how a client gets tickets: from the ticket cache, else with the keytab, else with the password.
type Credentials struct {
	Principal        string // optional with a ticket cache
	Keytab, Password string
	UseCache         bool
	Cache            string // empty for kinit's default
}

type ticket struct {
	client  principal
	sealed  messages.Ticket
	key     types.EncryptionKey
	expires time.Time
}

func ticketOf(reply messages.KDCRepFields) ticket {
	return ticket{principal{reply.CName.NameString, reply.CRealm}, reply.Ticket, reply.DecryptedEncPart.Key, reply.DecryptedEncPart.EndTime}
}

func grantingService(realm string) principal { return principal{[]string{"krbtgt", realm}, realm} }

func kdcOptions() []func(*client.Settings) {
	return []func(*client.Settings){client.DisablePAFXFAST(true), client.Dialer(&net.Dialer{Timeout: kdcDialTimeout})}
}

// serviceTicket starts from the files each time, so it follows a rotated keytab or a refreshed cache.
func (c *config) serviceTicket(from Credentials, service, host string) (t ticket, err error) {
	defer recoverAs(&err, errMalformed)
	if from.UseCache {
		t, err = c.readCache(from)
	}
	if !from.UseCache || err != nil && from.Keytab != "" {
		t, err = c.logIn(from)
	}
	if err != nil {
		return t, err
	}
	library, realm := c.forLibrary(), t.client.realm
	kdc := client.NewWithPassword(t.client.name().PrincipalNameString(), realm, "", library, kdcOptions()...)
	defer kdc.Destroy() // a referral starts a goroutine
	target := principal{[]string{service, host}, cmp.Or(library.ResolveRealm(host), realm)}
	path := []principal{target}
	if target.realm != realm {
		path = []principal{grantingService(target.realm), target}
	}
	for _, next := range path {
		_, reply, err := kdc.TGSREQGenerateAndExchange(next.name(), realm, t.sealed, t.key, false)
		if err != nil {
			return t, err
		}
		t, realm = ticketOf(reply.KDCRepFields), next.realm
	}
	return t, c.permit(t.key.KeyType)
}

// logIn gets a ticket-granting ticket from the KDC.
func (c *config) logIn(from Credentials) (ticket, error) {
	who, err := c.parsePrincipal(from.Principal)
	if err != nil {
		return ticket{}, err
	}
	library, name := c.forLibrary(), who.name().PrincipalNameString()
	kdc := client.NewWithPassword(name, who.realm, from.Password, library, kdcOptions()...)
	secret := from.Password
	if from.Keytab != "" {
		entries, err := c.readKeys(from.Keytab, who)
		if err != nil {
			return ticket{}, err
		}
		secret = string(entries[0].Key.KeyValue)
		library.LibDefaults.DefaultTktEnctypeIDs = []int32{entries[0].Key.KeyType}
		kdc = client.NewWithEncryptionKey(name, who.realm, entries[0].Key, library, kdcOptions()...)
	}
	request, err := messages.NewASReqForTGT(who.realm, library, who.name())
	if err != nil {
		return ticket{}, err
	}
	var reply messages.ASRep
	err = backoffFor(who, secret, c.profile[relation{"realms", who.realm, "kdc"}]).try(time.Now(), func() (err error) {
		reply, err = kdc.ASExchange(who.realm, request, 0)
		return err
	})
	return ticketOf(reply.KDCRepFields), err
}

// readCache returns the ticket-granting ticket that kinit stored.
func (c *config) readCache(from Credentials) (ticket, error) {
	path := cmp.Or(from.Cache, c.defaultCache)
	if otherCacheType.MatchString(path) {
		return ticket{}, fmt.Errorf("the ticket cache %s is not a file; set KRB5CCNAME=FILE:PATH and run kinit", path)
	}
	var cache credentials.CCache
	if err := readCredentialFile("ticket cache", path, cache.Unmarshal); err != nil {
		return ticket{}, fmt.Errorf("%w; run kinit", err)
	}
	owner := principal{cache.DefaultPrincipal.PrincipalName.NameString, cache.DefaultPrincipal.Realm}
	if wanted, _ := c.parsePrincipal(from.Principal); from.Principal != "" && !wanted.equal(owner) {
		return ticket{}, fmt.Errorf("the ticket cache belongs to %q, not to %q", owner, from.Principal)
	}
	for _, entry := range cache.GetEntries() {
		if grantingService(owner.realm).equal(principal{entry.Server.PrincipalName.NameString, entry.Server.Realm}) && time.Now().Before(entry.EndTime) {
			t := ticket{client: owner, key: entry.Key, expires: entry.EndTime}
			err := t.sealed.Unmarshal(entry.Ticket)
			return t, err
		}
	}
	return ticket{}, errors.New("the ticket cache has no unexpired ticket-granting ticket; run kinit")
}
