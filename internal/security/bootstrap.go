package security

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"ringlog/meta"
)

// BootstrapUser returns the command that creates the first user. It has no credentials if none is configured,
// or if the value contains a placeholder.
func (s Settings) BootstrapUser() (meta.AlterAccess, error) {
	command := DisableBootstrapUser()
	if s[bootstrapUser] == "" || placeholder.MatchString(s[bootstrapUser]) {
		return command, nil
	}
	user, password, _ := strings.Cut(s[bootstrapUser], ":")
	for mechanism := range scramMechanisms {
		c, err := withPassword(meta.Credential{User: user, Mechanism: mechanism, Iterations: iterationsMin, Salt: bootstrapSalt(command.DecoyKey, mechanism)}, password)
		if err != nil || password == "" {
			return command, errors.New(bootstrapUser + ": the value must be NAME:PASSWORD")
		}
		command.Credentials = append(command.Credentials, c)
	}
	return command, nil
}

// DisableBootstrapUser returns the command after which no bootstrap user is created. It leaves an existing one alone.
func DisableBootstrapUser() meta.AlterAccess {
	return meta.AlterAccess{Bootstrap: true, DecoyKey: meta.Secret(rand.Text())}
}

// bootstrapSalt lets a node that does not know the bootstrap password tell whether it has been changed.
func bootstrapSalt(key meta.Secret, mechanism int8) meta.Secret {
	salt, _ := hkdf.Key(sha256.New, []byte(key), []byte{0, byte(mechanism)}, bootstrapUser, saltBytes)
	return meta.Secret(salt)
}

// OpenByDefault reports whether ACLs are enforced, but a resource without any is open to everyone.
func (a *Authority) OpenByDefault() bool { return a.enforcing && a.allowByDefault }

// CheckAccessToKeptLogs returns an error if a cluster must not receive logs whose own users and ACLs are lost, because static
// settings would give them to someone whom the lost metadata may have locked out. Alter on the cluster is enough to adopt them.
func CheckAccessToKeptLogs(access *meta.Access, openByDefault bool) error {
	for _, c := range access.Credentials {
		if c.Salt == bootstrapSalt(access.DecoyKey, c.Mechanism) {
			return fmt.Errorf("user %q still has the password from %s for %s, which may have been revoked; give it a new one first",
				c.User, bootstrapUser, scramMechanisms[c.Mechanism].name)
		}
	}
	guarded := false
	access.VisitACLs(meta.ACLCluster, meta.ClusterResourceName, func(acls []meta.ACL) { guarded = guarded || len(acls) > 0 })
	if openByDefault && !guarded {
		return fmt.Errorf("every user could adopt and read them; set %s=false on all brokers until the ACLs exist again, including one on the cluster", allowEveryone)
	}
	return nil
}
