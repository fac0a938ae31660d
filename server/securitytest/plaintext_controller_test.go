package securitytest

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/porttest"
	"ringlog/server"
)

func TestSecuredBrokerNamesPlaintextController(t *testing.T) {
	t.Parallel()
	f := &fixture{TB: t, dir: t.TempDir(), peer: fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0])}
	f.ca = must(devcert.Issue(f.path("ca"), "ca", tomorrow, nil))
	f.issue("node", tomorrow, f.ca)
	startNode := func(settings ...string) error {
		config := must(server.Sources{Overrides: append(settings, "data-dir="+t.TempDir(), "admin-addr=off", "memory=64MiB",
			"controller.quorum.voters=1@"+f.peer, "controller.listener.names=CONTROLLER")}.Load())
		config.Logger = slog.New(slog.DiscardHandler)
		node, err := server.Start(t.Context(), config)
		if err == nil {
			t.Cleanup(func() { check(node.Shutdown(context.Background())) })
		}
		return err
	}
	check(startNode("node.id=1", "process.roles=controller", "listeners=CONTROLLER://"+f.peer))
	for protocol, settings := range map[string][]string{
		"SSL": {"ssl.client.auth=required", "ssl.keystore.location=" + f.path("node"), "ssl.truststore.location=" + f.path("ca")},
		"SASL_PLAINTEXT": {"sasl.enabled.mechanisms=PLAIN",
			`listener.name.inside.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="n" password="` + password + `" user_n="` + password + `";`},
	} {
		err := startNode(append(settings, "node.id=2", "process.roles=broker", "listeners=INSIDE://127.0.0.1:0", "inter.broker.listener.name=INSIDE",
			"listener.security.protocol.map=CONTROLLER:PLAINTEXT,INSIDE:"+protocol)...)
		if err == nil || !strings.Contains(err.Error(), "add PEER:"+protocol+" to listener.security.protocol.map") {
			t.Errorf("%s: %v", protocol, err)
		}
	}
}
