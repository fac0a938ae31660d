package meta

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

const (
	accessEntriesMax   = 200_000 // of ACLs, credentials and quotas each
	accessNameBytesMax = 4096
)

// Secret is key material that is not shown when printed or marshalled.
type Secret string

// String hides the value.
func (Secret) String() string { return "[hidden]" }

// MarshalText hides the value.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Credential is a SCRAM verifier (RFC 5802).
type Credential struct {
	User                       string
	Mechanism                  int8 // 1: SCRAM-SHA-256, 2: SCRAM-SHA-512
	Iterations                 int32
	Salt, StoredKey, ServerKey Secret
}

func compareCredentials(a, b Credential) int {
	return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
}

// QuotaDefault in a field of QuotaEntity stands for every name without a quota of its own.
const QuotaDefault = "\x00"

// QuotaEntity is whom a quota applies to. Empty fields are not part of it.
type QuotaEntity struct{ User, ClientID, IP string }

// Quota is one limit, such as producer_byte_rate.
type Quota struct {
	QuotaEntity
	Key   string
	Value float64
}

func compareQuotas(a, b Quota) int {
	return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.IP, b.IP), cmp.Compare(a.Key, b.Key))
}

// Access is the access control state of an Image. Its lists are sorted and immutable.
type Access struct {
	ACLs        []ACL
	Credentials []Credential
	Quotas      []Quota
	// DecoyKey derives the salts of unknown users. It is empty until the first user is created or the bootstrap user is disabled.
	DecoyKey Secret
	// Tokens are the delegation tokens, by id.
	Tokens []*Token

	byPattern     map[ACLPattern][]ACL
	prefixLengths []int
}

var noAccess Access

// Access returns the ACLs, users and quotas.
func (i *Image) Access() *Access { return cmp.Or(i.access, &noAccess) }

// Credential returns a user's verifier for a mechanism.
func (a *Access) Credential(user string, mechanism int8) (Credential, bool) {
	if at, ok := slices.BinarySearchFunc(a.Credentials, Credential{User: user, Mechanism: mechanism}, compareCredentials); ok {
		return a.Credentials[at], true
	}
	return Credential{}, false
}

// Quota returns the limit of exactly this entity, or 0.
func (a *Access) Quota(entity QuotaEntity, key string) float64 {
	if at, ok := slices.BinarySearchFunc(a.Quotas, Quota{QuotaEntity: entity, Key: key}, compareQuotas); ok {
		return a.Quotas[at].Value
	}
	return 0
}

// AlterAccess changes ACLs, users and quotas atomically. Its result is Applied.
type AlterAccess struct {
	AddACLs     []ACL        `json:"add_acls"`
	RemoveACLs  []ACL        `json:"remove_acls"`
	Credentials []Credential // zero Iterations deletes; of several for one user and mechanism, the first applies
	Quotas      []Quota      // a zero Value deletes
	DecoyKey    Secret       // used if there is none yet
	// Bootstrap makes the command do nothing if a user was ever created.
	Bootstrap bool
	// ExistingUsers makes the command fail if it names a user without a credential. It needs FeatureEndedLogins.
	ExistingUsers bool `json:"existing_users,omitempty"`
}

// ErrUnknownUser is returned for a change to a user that has no credential.
var ErrUnknownUser = errors.New("there is no such user")

// CheckUsersExist fails unless each of the credentials belongs to a user that has one.
func (a *Access) CheckUsersExist(credentials []Credential) error {
	for _, c := range credentials {
		if !a.HasUser("User:" + c.User) {
			return fmt.Errorf("cannot change the password of %.256q: %w", c.User, ErrUnknownUser)
		}
	}
	return nil
}

// EndingLogins returns the command so that every node ends the logins of the credentials that it changes. Each
// credential is followed by its own deletion. The first entry wins, so all releases store the same.
func (command AlterAccess) EndingLogins() AlterAccess {
	credentials := slices.Clone(command.Credentials)
	for _, c := range command.Credentials {
		credentials = append(credentials, Credential{User: c.User, Mechanism: c.Mechanism})
	}
	command.Credentials = credentials
	return command
}

// EndsLogins reports whether the command ends the logins with a credential if it changes that credential.
func (command AlterAccess) EndsLogins(user string, mechanism int8) bool {
	return slices.Contains(command.Credentials, Credential{User: user, Mechanism: mechanism})
}

func (command AlterAccess) apply(c *change) (Result, error) {
	before := c.next.Access()
	next := *before
	if command.Bootstrap && next.DecoyKey != "" {
		return Applied{Index: c.next.Index}, nil
	}
	if command.ExistingUsers {
		if err := before.CheckUsersExist(command.Credentials); err != nil {
			return nil, err
		}
	}
	for _, acl := range command.AddACLs {
		if err := acl.Check(); err != nil {
			return nil, err
		}
	}
	next.alterACLs(command)
	next.Credentials = upsert(next.Credentials, command.Credentials, compareCredentials, func(c Credential) bool { return c.Iterations == 0 })
	next.Quotas = upsert(next.Quotas, command.Quotas, compareQuotas, func(q Quota) bool { return q.Value == 0 })
	if max(len(next.ACLs), len(next.Credentials), len(next.Quotas)) > accessEntriesMax {
		return nil, fmt.Errorf("%w: more than %d ACLs, credentials or quotas", ErrInvalidRequest, accessEntriesMax)
	}
	next.DecoyKey = cmp.Or(next.DecoyKey, command.DecoyKey)
	c.next.access = &next
	c.next.removeTokensOfDeletedUsers(before)
	return Applied{Index: c.next.Index}, nil
}

// WithACLs returns a copy that has the ACL changes of command.
func (a *Access) WithACLs(command AlterAccess) *Access {
	next := *a
	next.alterACLs(command)
	return &next
}

func (a *Access) alterACLs(command AlterAccess) {
	removed := map[ACL]bool{}
	for _, acl := range command.RemoveACLs {
		removed[acl] = true
	}
	a.ACLs = upsert(a.ACLs, command.AddACLs, compareACLs, func(acl ACL) bool { return removed[acl] })
	a.indexACLs()
}

// upsert returns a sorted copy of list in which changes replace their equals.
func upsert[T any](list, changes []T, compare func(a, b T) int, deleted func(T) bool) []T {
	list = slices.Concat(changes, list)
	slices.SortStableFunc(list, compare)
	return slices.DeleteFunc(slices.CompactFunc(list, func(a, b T) bool { return compare(a, b) == 0 }), deleted)
}
