package meta

import (
	"slices"
)

const (
	// withdrawnBytesMax bounds the encoded ACLs of a Withdrawal, and its credentials.
	withdrawnBytesMax = 256 << 10
	// WithdrawalBytesMax bounds a Withdrawal as JSON.
	WithdrawalBytesMax = 1 << 20
)

// Withdrawal has the access changes of newer metadata, for brokers whose quorum lacks them. It has no key material.
type Withdrawal struct {
	// ACLs and Credentials are encoded AlterAccess commands, because JSON would alter names that are not UTF-8.
	ACLs        []byte `json:"acls,omitempty"`
	Credentials []byte `json:"credentials,omitempty"`
	// AllACLs and AllCredentials replace a list that is too large.
	AllACLs        bool `json:"all_acls,omitempty"`
	AllCredentials bool `json:"all_credentials,omitempty"`
	// Tokens are the ids of the delegation tokens that were removed or expire earlier.
	Tokens []string `json:"tokens,omitempty"`
}

// NewWithdrawal describes the changes from base to newer.
func NewWithdrawal(base, newer *Access) (w Withdrawal) {
	var credentials []Credential
	for _, c := range base.Credentials {
		if now, _ := newer.Credential(c.User, c.Mechanism); now != c {
			credentials = append(credentials, Credential{User: c.User, Mechanism: c.Mechanism})
		}
	}
	if len(credentials) > 0 {
		w.Credentials, w.AllCredentials = encodeWithdrawn(AlterAccess{Credentials: credentials})
	}
	if !slices.Equal(base.ACLs, newer.ACLs) {
		w.ACLs, w.AllACLs = encodeWithdrawn(AlterAccess{AddACLs: aclsWithout(newer.ACLs, base.ACLs), RemoveACLs: aclsWithout(base.ACLs, newer.ACLs)})
	}
	for _, t := range base.Tokens {
		if now := newer.Token(t.ID); now == nil || now.ExpiresMillis < t.ExpiresMillis {
			w.Tokens = append(w.Tokens, t.ID)
		}
	}
	return w
}

func aclsWithout(acls, others []ACL) []ACL {
	return slices.DeleteFunc(slices.Clone(acls), func(a ACL) bool {
		_, found := slices.BinarySearchFunc(others, a, compareACLs)
		return found
	})
}

func encodeWithdrawn(change AlterAccess) (encoded []byte, tooLarge bool) {
	if encoded = AppendCommand(nil, change); len(encoded) > withdrawnBytesMax {
		return nil, true
	}
	return encoded, false
}

func decodeWithdrawn(encoded []byte) (change AlterAccess, valid bool) {
	if len(encoded) == 0 {
		return change, true
	}
	command, _ := DecodeCommand(encoded)
	change, valid = command.(AlterAccess)
	return change, valid
}

// WithdrawnCredentials returns the deleted or changed credentials, without keys. all is set if they are unknown.
func (w Withdrawal) WithdrawnCredentials() (credentials []Credential, all bool) {
	change, valid := decodeWithdrawn(w.Credentials)
	return change.Credentials, w.AllCredentials || !valid
}

// ChangedACLs returns the ACLs of current with the changes, or nil if those are unknown. The result may allow more than
// current does, so a request needs the consent of both.
func (w Withdrawal) ChangedACLs(current *Access) *Access {
	change, valid := decodeWithdrawn(w.ACLs)
	if w.AllACLs || !valid {
		return nil
	}
	if len(w.ACLs) == 0 {
		return current
	}
	changed := &Access{ACLs: current.ACLs}
	changed.alterACLs(change)
	return changed
}
