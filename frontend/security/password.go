package security

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"ringlog/meta"
)

// PasswordBytesMax bounds a password that the command line or the console sets.
const PasswordBytesMax = 4096

// CheckNewPassword rejects a password that clients could not send. The error does not contain it.
func CheckNewPassword(password string) error {
	switch {
	case strings.Contains(password, "\x00"):
		return errors.New("the password contains a zero byte; save it as UTF-8, or as UTF-16 with a byte order mark")
	case password == "" || len(password) > PasswordBytesMax || strings.Contains(password, "\n"):
		return fmt.Errorf("the password must be one line of 1 to %d bytes", PasswordBytesMax)
	}
	return nil
}

// PasswordCredentials derives a user's credential for a mechanism. It also replaces those that the user has for other
// mechanisms, or the old password would stay valid.
func PasswordCredentials(access *meta.Access, user, mechanism string, password meta.Secret) (credentials []meta.Credential, err error) {
	if err := CheckNewPassword(string(password)); err != nil {
		return nil, err
	}
	known := false
	for id, m := range scramMechanisms {
		old, exists := access.Credential(user, id)
		if strings.EqualFold(m.name, mechanism) {
			known = true
		} else if !exists {
			continue
		}
		salt := make([]byte, saltBytes)
		rand.Read(salt)
		c, err := withPassword(meta.Credential{User: user, Mechanism: id, Iterations: cmp.Or(old.Iterations, iterationsMin), Salt: meta.Secret(salt)}, string(password))
		if err != nil {
			return nil, err
		}
		credentials = append(credentials, c)
	}
	if !known {
		return nil, errors.New("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")
	}
	return credentials, nil
}
