package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/lag"
	"ringlog/meta"
)

func TestLagIsObservedAgainOnlyAfterAChange(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		coordinator, leader := c.coordinateGroups(2), c.nodes[1]
		leader.SetLagInterval(time.Hour)
		produce := func() { c.check(leader.send(plainRecord()).result()) }
		commit := func(offset int64) {
			_, err := broker.AskGroup[*group.OffsetCommitted](c.Context(), coordinator.Broker, "group", coordinator.offsetCommit(offset))
			c.check(err)
		}
		sample := func(after string, records, calls int64) lag.Standing {
			c.Helper()
			settle()
			coordinator.SampleLag()
			seen := coordinator.LagWatch().Snapshot().Groups[0].Topics[0].Partitions[0]
			if made := leader.observed.Swap(0); seen.Records() != records || made != calls {
				c.Fatalf("after %s: lag %d with %d calls, want %d with %d", after, seen.Records(), made, records, calls)
			}
			return seen
		}
		produce()
		commit(0)
		first := sample("the first commit", 1, 1)
		pass(10 * time.Second)
		if later := sample("no change", 1, 0); *later.Seconds < *first.Seconds+10 {
			c.Errorf("the record is %v s old, and %v s ten seconds later", *first.Seconds, *later.Seconds)
		}
		c.commit(meta.AlterConfigs{Resources: []meta.ConfigAlteration{{
			Scope: meta.ConfigOfTopic, Topic: leader.topic("orders").ID, Changes: []meta.ConfigChange{{Name: "retention.bytes", Value: "1000000"}},
		}}})
		one := sample("a new limit", 1, 1)
		produce()
		if two := sample("a produce", 2, 1); *two.BytesShare != 2**one.BytesShare {
			c.Errorf("one record takes %v of the limit, and two take %v", *one.BytesShare, *two.BytesShare)
		}
		commit(1)
		sample("a commit", 1, 1)
		sample("no change", 1, 0)
		c.elect("orders", 3)
		leader = c.nodes[3]
		sample("an election", 1, 1)
		sample("no change", 1, 0)
	})
}
