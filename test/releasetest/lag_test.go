package releasetest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
)

// The release has no cluster view, so the others fall back to its lag snapshots.
func TestLagCoversNodesWithoutAClusterView(t *testing.T) {
	t.Parallel()
	old, current := releasedBinary(t, firstClustered), ringlogtest.Binary(t)
	cluster, ctx := layOut(t, old, current, current), t.Context()
	for _, node := range cluster.Nodes {
		node.Argv = append(node.Argv, "--set", "offsets.topic.num.partitions=3", "--set", "ringlog.lag.interval.ms=200")
	}
	must(t, cluster.Start(ctx))
	must(t, cluster.AwaitInSync(ctx))
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	must(t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	_, err = admin.CreateTopic(ctx, 3, 1, nil, "orders")
	must(t, err)
	var offsets kadm.Offsets
	for partition := range int32(3) {
		must(t, client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: partition}).FirstErr())
		offsets.AddOffset("orders", partition, 0, -1)
	}
	for _, group := range []string{"a", "b", "c"} { // one for each coordinator
		await(t, "a commit", func(ctx context.Context) error { return admin.CommitAllOffsets(ctx, group, offsets) })
	}
	for _, node := range cluster.Nodes {
		await(t, "the lag of all groups", func(context.Context) error {
			response, err := http.Get("http://" + node.Admin + "/v1/lag?cluster=true")
			if err != nil {
				return err
			}
			defer response.Body.Close()
			var page struct {
				Groups  []struct{ Topics []struct{ Lag int } }
				Missing []struct{ Node int } `json:"missing_brokers"`
			}
			if err := json.NewDecoder(response.Body).Decode(&page); err != nil || fmt.Sprint(page) != "{[{[{3}]} {[{3}]} {[{3}]}] []}" {
				return fmt.Errorf("node %d reports %v: %v", node.ID, page, err)
			}
			return nil
		})
	}
}
