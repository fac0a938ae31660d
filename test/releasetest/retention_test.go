package releasetest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// Node 1 runs a level 2 release with a static retention that keeps nothing, and leads every topic.
func TestOlderLeaderCannotEraseTheOtherCopies(t *testing.T) {
	testenv.SoakOnly(t)
	old, current := releasedBinary(t, lastAtLevel2), ringlogtest.Binary(t)
	cluster := layOut(t, old, current, current)
	cluster.Nodes[0].Argv = append(cluster.Nodes[0].Argv, "--set", "log.retention.ms=1000", "--set", "log.retention.check.interval.ms=50")
	must(t, cluster.Start(t.Context()))
	o := operate(t, current, cluster.Nodes[1])
	store := func(topic string, configs ...kmsg.CreateTopicsRequestTopicConfig) {
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Topics = []kmsg.CreateTopicsRequestTopic{{
			Topic: topic, NumPartitions: -1, ReplicationFactor: -1, Configs: configs,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2, 3}}},
		}}
		created, err := create.RequestWith(t.Context(), o.connect())
		must(t, err)
		must(t, kerr.ErrorForCode(created.Topics[0].ErrorCode))
		o.client("a\nb\nc\n", "produce "+topic)
	}
	store("brief", kmsg.CreateTopicsRequestTopicConfig{Name: "retention.ms", Value: new("500")})
	store("trimmed", kmsg.CreateTopicsRequestTopicConfig{Name: "retention.ms", Value: new("-1")})
	store("orders")
	o.client("", "topic trim trimmed --partition 0 --to 2 --yes")
	await(t, "the salvage of orders", func(context.Context) error {
		if got, _ := o.tryClient("", "salvage export orders"); strings.Count(got, `"value"`) != 3 {
			return fmt.Errorf("exported %q", got)
		}
		return nil
	})
	o.awaitOutput("cluster status", true, "salvage")
	if list, _ := o.tryClient("", "salvage list"); strings.Contains(list, "brief") {
		t.Errorf("ordinary retention is set aside:\n%s", list)
	}

	must(t, cluster.Nodes[0].Stop())
	for topic, want := range map[string]string{"trimmed": "c", "brief": ""} {
		if got := strings.TrimSpace(o.client("", "consume "+topic+" --until end")); got != want {
			t.Errorf("%s has %q after a failover", topic, got)
		}
	}
	must(t, cluster.Nodes[0].Start(t.Context()))
	rolledBack := cluster.Nodes[2]
	must(t, rolledBack.Stop())
	rolledBack.Argv[0] = old
	must(t, rolledBack.Start(t.Context()))
	must(t, cluster.AwaitInSync(t.Context()))
}
