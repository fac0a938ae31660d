package clientsim

// Some seeds require a login, whose session may be short, and then take permissions away for a while.

import (
	"crypto/x509"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ringlog/frontend/security"
	"ringlog/meta"
)

var credentials = plain.Auth{User: "app", Pass: "a password for the simulation"}

// chooseSecurity returns the settings of all brokers, or nil for none.
func chooseSecurity(r dice) security.Settings {
	if !r.chance(25) {
		return nil
	}
	return security.Settings{
		"sasl.enabled.mechanisms":                     "PLAIN",
		"listener.name.native.plain.sasl.jaas.config": `PlainLoginModule required user_app="` + credentials.Pass + `";`,
		"connections.max.reauth.ms":                   pick(r, "0", "30000"),
		"authorizer.class.name":                       "kafka.security.authorizer.AclAuthorizer",
		"allow.everyone.if.no.acl.found":              "true",
	}
}

func (w *world) hasShortSessions() bool {
	return w.security != nil && w.security["connections.max.reauth.ms"] != "0"
}

func (n *node) securityListener(logger *slog.Logger) *security.Listener {
	w := n.cluster.world
	if w.security == nil {
		return nil
	}
	authority, err := w.security.NewAuthority()
	w.must(err)
	authority.Image = n.Image
	listener, err := w.security.NewListener(authority, logger, "SASL_PLAINTEXT", "NATIVE")
	w.must(err)
	return listener
}

// denyAccess hides one topic, or closes one group.
func (w *world) denyAccess(r dice) {
	if w.security == nil {
		return
	}
	pattern := meta.ACLPattern{Resource: meta.ACLTopic, Name: pick(r, topics...)}
	if r.chance(30) {
		pattern = meta.ACLPattern{Resource: meta.ACLGroup, Name: pick(r, readersGroup, pipelineGroup, queueGroup)}
	}
	defer w.deny(pattern)()
	<-time.After(r.between(0, time.Minute))
}

func (w *world) deny(pattern meta.ACLPattern) (allow func()) {
	acls := []meta.ACL{{ACLPattern: pattern, Principal: "User:app", Host: "*", Operation: meta.OpAll, Deny: true}}
	w.logf("cluster: %s is denied", pattern.Name)
	w.cluster.commit(meta.AlterAccess{AddACLs: acls})
	return func() {
		w.logf("cluster: %s is allowed again", pattern.Name)
		w.cluster.commit(meta.AlterAccess{RemoveACLs: acls})
	}
}

func (c *served) PeerCertificate() *x509.Certificate { return nil }

// Mute is for quotas and failed logins, which no seed has.
func (c *served) Mute(time.Time) {}
