package security

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"strings"

	"ringlog/internal/base/textfile"
	"ringlog/meta"
)

// BootstrapUser returns the command that creates the first user. It has no credentials if none is configured,
// or if the value contains a placeholder.
func (s Settings) BootstrapUser() (meta.AlterAccess, error) {
	command := meta.AlterAccess{Bootstrap: true, DecoyKey: meta.Secret(rand.Text())}
	if s[bootstrapUser] == "" || placeholder.MatchString(s[bootstrapUser]) {
		return command, nil
	}
	user, password := s.bootstrapLogin()
	for mechanism := range scramMechanisms {
		c, err := withPassword(meta.Credential{User: user, Mechanism: mechanism, Iterations: iterationsMin, Salt: bootstrapSalt(command.DecoyKey, mechanism)}, password)
		if err != nil || password == "" {
			return command, errors.New(bootstrapUser + ": the value must be NAME:PASSWORD")
		}
		command.Credentials = append(command.Credentials, c)
	}
	return command, nil
}

// bootstrapSalt lets a node that does not know the bootstrap password tell whether it has been changed.
func bootstrapSalt(key meta.Secret, mechanism int8) meta.Secret {
	salt, _ := hkdf.Key(sha256.New, []byte(key), []byte{0, byte(mechanism)}, bootstrapUser, saltBytes)
	return meta.Secret(salt)
}

// hasBootstrapPassword reports whether any node has created c as the bootstrap user's, or c has this node's bootstrap password.
func (s Settings) hasBootstrapPassword(access *meta.Access, c meta.Credential) bool {
	if c.Salt == bootstrapSalt(access.DecoyKey, c.Mechanism) {
		return true
	}
	user, password := s.bootstrapLogin()
	return user == c.User && HasPassword(c, password)
}

// bootstrapLogin ignores quotes around the whole value, which an environment file passes on.
func (s Settings) bootstrapLogin() (user, password string) {
	text := s[bootstrapUser]
	if textfile.IsQuoted(text) {
		text = textfile.Unquote(text)
	}
	user, password, _ = strings.Cut(text, ":")
	return user, password
}
