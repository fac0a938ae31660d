package main

import (
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

func TestUserACLAndQuotaCommands(t *testing.T) {
	t.Parallel()
	cluster, err := devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: t.TempDir(), Nodes: 2, BasePort: ringlogtest.ClusterPorts(t), Secure: true,
		Settings: []string{"ringlog.journal.bytes=4MiB"}})
	if err == nil {
		err = cluster.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cluster.Stop() })
	alice, native := " -X user=alice -X pass=input", " --protocol native --native-addr "+cluster.Nodes[0].Native
	for _, step := range []struct {
		line, want string
		code       exitCode
	}{
		{"topic create orders", "created", exitOK},
		{"user create alice --password-stdin", "SCRAM-SHA-256", exitOK},
		{"produce orders" + alice, "TOPIC_AUTHORIZATION_FAILED", exitRefused},
		{"produce orders" + alice + native, "not authorized", exitRefused},
		{"acl create --allow-principal alice --operation read,write --topic orders", "WRITE", exitOK},
		{"produce orders" + alice, "offset 0", exitOK},
		{"produce orders" + alice + native, "offset 1", exitOK},
		{"consume orders --until end" + alice, "input\ninput", exitOK},
		{"perf produce orders --count 10" + alice, "throughput", exitOK},
		{"stalls" + alice, "CLUSTER_AUTHORIZATION_FAILED", exitRefused},
		{"stalls", "produce requests", exitOK},
		{"stalls --since 2h", "at most 1h", exitUsage},
		{"clients" + alice, "CLUSTER_AUTHORIZATION_FAILED", exitRefused},
		{"clients", "There is no subscription", exitOK},
		{"clients subscribe --match host=a", "client_source_address", exitRefused},
		{"clients subscribe", "Stored subscription", exitOK},
		{"config set client-metrics ringlog interval.ms=5s", "interval.ms=5000", exitOK},
		{"clients unsubscribe", "Deleted", exitOK},
		{"clients unsubscribe", "no subscription", exitNotFound},
		{"quota set --default user producer_byte_rate=1MB", "1000000", exitOK},
		{"acl delete --topic orders", "User:alice", exitOK},
		{"user delete alice", "Deleted", exitOK},
		{"topic list" + alice, "SASL_AUTHENTICATION_FAILED", exitRefused},
	} {
		arguments := append(strings.Fields(step.line), "--brokers", cluster.Nodes[0].Kafka, "--command-config", cluster.ClientConfig, "--timeout", "1m")
		output, complaint, code := (script{}).execute(t, strings.NewReader("input\n"), arguments...)
		if code != step.code || !strings.Contains(output+complaint, step.want) {
			t.Errorf("%s: exit code %d\n%s%s", step.line, code, output, complaint)
		}
	}
}
