package kerberos

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/nametype"
	"github.com/oiweiwei/gokrb5.fork/v9/keytab"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

const credentialFileBytesMax = 16 << 20

type principal struct {
	components []string
	realm      string
}

func (p principal) String() string { return strings.Join(p.components, "/") + "@" + p.realm }

func (p principal) equal(q principal) bool {
	return p.realm == q.realm && slices.Equal(p.components, q.components)
}

func (p principal) name() types.PrincipalName {
	return types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: p.components}
}

func (c *config) parsePrincipal(text string) (principal, error) {
	name, realm, _ := strings.Cut(text, "@")
	if realm = cmp.Or(realm, c.defaultRealm); name == "" || realm == "" {
		return principal{}, fmt.Errorf("the principal %q needs a name, and either @REALM or default_realm in krb5.conf", text)
	}
	return principal{strings.Split(name, "/"), realm}, nil
}

// readCredentialFile hides the errors of decode, because the library's errors quote keys.
func readCredentialFile(kind, path string, decode func([]byte) error) (err error) {
	file, err := os.Open(strings.TrimPrefix(strings.TrimPrefix(path, "FILE:"), "file:"))
	if err != nil {
		return fmt.Errorf("cannot read the %s: %w", kind, err)
	}
	defer file.Close()
	invalid := fmt.Errorf("%s is not a valid %s", path, kind)
	defer recoverAs(&err, invalid)
	data, err := io.ReadAll(io.LimitReader(file, credentialFileBytesMax))
	if err != nil || decode(slices.Clip(data)) != nil {
		return invalid
	}
	return nil
}

// readKeys returns at least one permitted key of a principal: the newest version first, then by preference.
func (c *config) readKeys(path string, owner principal) ([]keytab.Entry, error) {
	var table keytab.Keytab
	if err := readCredentialFile("keytab", path, table.Unmarshal); err != nil {
		return nil, err
	}
	nameOf := func(e keytab.Entry) principal { return principal{e.Principal.Components, e.Principal.Realm} }
	matches := func(e keytab.Entry) bool { return owner.equal(nameOf(e)) }
	if !slices.ContainsFunc(table.Entries, matches) { // Active Directory ignores case
		matches = func(e keytab.Entry) bool { return strings.EqualFold(owner.String(), nameOf(e).String()) }
	}
	entries := slices.DeleteFunc(table.Entries, func(e keytab.Entry) bool {
		return !matches(e) || c.permit(e.Key.KeyType) != nil
	})
	if len(entries) == 0 {
		return nil, fmt.Errorf("%s has no permitted AES key for %s; list its keys with klist -ke", path, owner)
	}
	slices.SortStableFunc(entries, func(a, b keytab.Entry) int {
		return cmp.Or(cmp.Compare(b.KVNO, a.KVNO), slices.Index(c.ciphers, a.Key.KeyType)-slices.Index(c.ciphers, b.Key.KeyType))
	})
	return entries, nil
}
