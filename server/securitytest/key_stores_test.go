package securitytest

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/auth/devcert"
	"ringlog/server"
)

func TestKeyStoreChangeSurvivesARestart(t *testing.T) {
	t.Parallel()
	f := start(t)
	const prefix, secret = "listener.name.sasl_ssl.", "store-password"
	next := must(devcert.Issue(f.path("next"), "broker", tomorrow, f.ca)).Leaf
	served := func(address string) *x509.Certificate {
		conn := must(tls.Dial("tcp", address, f.tls(f.issue("alice", tomorrow, f.ca))))
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0]
	}
	own := served(f.sasl)
	alter := func(client *kgo.Client, file, connections string) error {
		return must(kadm.NewClient(client).AlterBrokerConfigs(f.ctx, []kadm.AlterConfig{
			{Name: prefix + "ssl.keystore.location", Value: new(f.path(file))}, {Name: prefix + "ssl.keystore.password", Value: new(secret)},
			{Name: "max.connections", Value: &connections},
		}, 1))[0].Err
	}
	described := func() map[string]string {
		values := map[string]string{}
		for _, config := range must(kadm.NewClient(f.admin).DescribeBrokerConfigs(f.ctx, 1))[0].Configs {
			values[config.Key] = config.MaybeValue()
		}
		return values
	}

	denied, badFile, badNumber := alter(f.client(f.sasl, f.as("alice")), "next", "500"), alter(f.admin, "ca", "500"), alter(f.admin, "next", "many")
	if !errors.Is(denied, kerr.ClusterAuthorizationFailed) || !errors.Is(badFile, kerr.InvalidRequest) || !errors.Is(badNumber, kerr.InvalidRequest) {
		t.Fatalf("without permission: %v; with another subject: %v; with an invalid number: %v", denied, badFile, badNumber)
	}
	if !served(f.sasl).Equal(own) || described()["max.connections"] == "500" {
		t.Fatal("a rejected request has changed something")
	}

	check(alter(f.admin, "next", "500"))
	if !served(f.sasl).Equal(next) || !served(f.mutual).Equal(own) {
		t.Fatal("the new certificate must be served by the named listener, and by no other")
	}
	if values := described(); values[prefix+"ssl.keystore.location"] != f.path("next") || values[prefix+"ssl.keystore.password"] != "" || values["max.connections"] != "500" {
		t.Errorf("described as %v", values)
	}
	if audit := string(must(os.ReadFile(f.path("audit")))); !strings.Contains(audit, "location="+f.path("next")) || strings.Contains(audit, secret) {
		t.Errorf("the audit log must have the path and not the password:\n%s", audit)
	}

	check(f.server.Shutdown(f.ctx))
	f.server = must(server.Start(f.ctx, f.config))
	if !served(f.sasl).Equal(next) {
		t.Fatal("the restart has undone the change")
	}
	f.admin = f.client(f.sasl, f.as("admin"))
	check(must(kadm.NewClient(f.admin).AlterBrokerConfigsState(f.ctx, nil, 1))[0].Err) // unsets what it does not name
	if _, err := os.Stat(f.path("data/ringlog.keystores")); !served(f.sasl).Equal(own) || err == nil {
		t.Error("the dynamic key store remains")
	}
}
