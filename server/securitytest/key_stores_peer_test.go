package securitytest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/porttest"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
)

// Kafka's admin client sends the settings of every node to one controller.
func TestControllerForwardsKeyStoreChanges(t *testing.T) {
	t.Parallel()
	f := &fixture{TB: t, dir: t.TempDir()}
	f.ca = must(devcert.Issue(f.path("ca"), "ca", tomorrow, nil))
	own, next := f.issue("node", tomorrow, f.ca), must(devcert.Issue(f.path("next"), "node", tomorrow, f.ca))
	f.issue("other", tomorrow, f.ca)

	const first, second, third, broker = 1, 2, 3, 4
	ports := porttest.Take(t, broker)
	address := func(node int) string { return fmt.Sprint("127.0.0.1:", ports[node-1]) }
	var nodes [broker + 1]*server.Server
	var starting sync.WaitGroup
	for id := first; id <= broker; id++ {
		role, listener := "controller", "CONTROLLER"
		if id == broker {
			role, listener = "broker", "INSIDE"
		}
		config := must(server.Sources{Overrides: []string{fmt.Sprint("node.id=", id), "data-dir=" + t.TempDir(), "admin-addr=off", "memory=64MiB",
			"process.roles=" + role, "listeners=" + listener + "://" + address(id), "controller.listener.names=CONTROLLER",
			"controller.quorum.voters=1@" + address(first) + ",2@" + address(second) + ",3@" + address(third),
			"listener.security.protocol.map=CONTROLLER:SSL,INSIDE:SSL", "ssl.client.auth=required",
			"ssl.keystore.location=" + f.path("node"), "ssl.truststore.location=" + f.path("ca")}}.Load())
		config.Logger = slog.New(slog.DiscardHandler)
		starting.Go(func() { nodes[id] = must(server.Start(t.Context(), config)) })
	}
	starting.Wait()
	t.Cleanup(func() {
		for _, id := range []int{broker, second, first} {
			check(nodes[id].Shutdown(context.Background()))
		}
	})

	dial := func(node int) *tls.Conn { return must(tls.Dial("tcp", address(node), f.tls(own))) }
	serves := func(node int, want *x509.Certificate) {
		t.Helper()
		conn := dial(node)
		defer conn.Close()
		if !conn.ConnectionState().PeerCertificates[0].Equal(want) {
			t.Fatalf("node %d serves the wrong certificate", node)
		}
	}
	// request sets a node's key store, or deletes the setting if the path is empty.
	request := func(node int, listener, path string) *kmsg.IncrementalAlterConfigsRequest {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "listener.name." + listener + ".ssl.keystore.location", Value: &path}
		if path == "" {
			change.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(node), Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}},
		}}
	}
	expect := func(through int, q *kmsg.IncrementalAlterConfigsRequest, want *kerr.Error, text string) {
		t.Helper()
		conn := dial(through)
		defer conn.Close()
		result := must(ringlogtest.Exchange[*kmsg.IncrementalAlterConfigsResponse](conn, q)).Resources[0]
		message := ""
		if result.ErrorMessage != nil {
			message = *result.ErrorMessage
		}
		if got := kerr.TypedErrorForCode(result.ErrorCode); got != want || !strings.Contains(message, text) {
			t.Fatalf("got %v with %q, want %v with %q", got, message, want, text)
		}
	}

	validation := request(second, "controller", f.path("next"))
	validation.ValidateOnly = true
	expect(first, validation, nil, "")
	expect(first, request(second, "controller", f.path("other")), kerr.InvalidRequest, "not admitted to the peer port")
	expect(first, request(second, "controller", "\xff"), kerr.InvalidRequest, "UTF-8")
	expect(broker, request(second, "controller", f.path("next")), kerr.BrokerIDNotRegistered, "")
	serves(second, own.Leaf)

	expect(first, request(second, "controller", f.path("next")), nil, "")
	expect(first, request(broker, "inside", f.path("next")), nil, "")
	serves(first, own.Leaf)
	serves(second, next.Leaf)
	serves(broker, next.Leaf)

	expect(third, request(second, "controller", ""), nil, "")
	serves(second, own.Leaf)

	check(nodes[third].Shutdown(t.Context()))
	expect(first, request(third, "controller", f.path("next")), kerr.BrokerNotAvailable, "not confirmed by node 3")
}
