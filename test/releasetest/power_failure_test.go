package releasetest

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// Node 3 leads and has a write in flight when all nodes are killed. It returns after the others have committed.
// Node 1 compares the logs.
func TestLateReplicaAfterAPowerFailureNeedsNoOperator(t *testing.T) {
	testenv.SoakOnly(t)
	old, current := releasedBinary(t, previous), ringlogtest.Binary(t)
	for name, binaries := range map[string][]string{
		"old replica": {current, current, old},
		"old elector": {old, current, current},
		"old witness": {current, old, current},
		"finalized":   {current, current, current},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := layOut(t, binaries...)
			must(t, cluster.Start(t.Context()))
			early, late := &devcluster.Cluster{Nodes: cluster.Nodes[:2]}, cluster.Nodes[2]
			client := operate(t, current, late).connect(kgo.DefaultProduceTopic("orders"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
			create := kmsg.NewPtrCreateTopicsRequest()
			create.Topics = []kmsg.CreateTopicsRequestTopic{{
				Topic: "orders", NumPartitions: -1, ReplicationFactor: -1,
				ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{3, 1, 2}}},
			}}
			created, err := create.RequestWith(t.Context(), client)
			must(t, err)
			must(t, kerr.ErrorForCode(created.Topics[0].ErrorCode))
			o := operate(t, current, cluster.Nodes[0])
			must(t, client.ProduceSync(t.Context(), kgo.StringRecord("connected")).FirstErr())
			o.client("before\n", "produce orders")
			for _, node := range early.Nodes {
				node.Pause() // so that neither fences the other
			}
			early.Kill()
			must(t, client.ProduceSync(t.Context(), kgo.StringRecord("in-flight")).FirstErr())
			cluster.Kill()

			must(t, early.Start(t.Context()))
			o.client("after\n", "produce orders")
			must(t, late.Start(t.Context()))
			must(t, cluster.AwaitInSync(t.Context()))
			o.awaitOutput("cluster status", true, "healthy")
			o.awaitOutput("salvage list", true, "presumed-uncommitted")
			if got := strings.Fields(o.client("", "consume orders --until end")); !slices.Equal(got, []string{"connected", "before", "after"}) {
				t.Errorf("records %q", got)
			}
		})
	}
}
