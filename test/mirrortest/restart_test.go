package mirrortest

import (
	"errors"
	"strings"
	"testing"

	"ringlog/broker/mirror"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// After a crash, a leader's high watermark is that of its last checkpoint until enough followers have reported. The test
// prolongs that state: two topics need all three replicas, and one broker starts late.
func TestPositionsStayWhileANewLeaderAwaitsItsFollowers(t *testing.T) {
	t.Parallel()
	source, east := standalone(t)
	for _, topic := range []string{"orders", "other"} {
		east.CreateTopic(topic, 1)
	}
	east.StartQueue()
	write(east, east.Client(), "other", "a")
	cluster := ringlogtest.StartCluster(t, 3, quickSettings...)
	west := NewSite(t, ringlogtest.Binary(t), cluster.Brokers()[:2]...)
	west.Copy(east)
	awaitQueue(west)
	for _, topic := range []string{"orders", jobs} {
		west.Command("config set topic " + topic + " min.insync.replicas=3")
	}

	startLast := func() { west.Check(errors.Join(cluster.Nodes[2].Start(west.Ctx), cluster.AwaitInSync(west.Ctx))) }
	awaitEnd := func(topic string) int64 {
		return west.Await(topic, func(s mirror.TopicStatus) bool { return s.Partitions[0].End >= 0 }).Partitions[0].End
	}
	var position int64
	for {
		position++
		write(east, east.Client(), "orders", "a")
		east.Check(east.Admin.CommitAllOffsets(east.Ctx, "billing", offsetOf("orders", position)))
		awaitOffset(west, "billing", "orders", position)
		cluster.Kill()
		west.Check(cluster.Nodes[0].Launch())
		west.Check(cluster.Nodes[1].Start(west.Ctx))
		if awaitEnd(jobs); awaitEnd("orders") < position {
			break
		}
		startLast() // a checkpoint came before the kill
	}
	if testenv.Soak() { // a long wait is a failure
		west.Await("orders", func(s mirror.TopicStatus) bool {
			return s.State == mirror.StateRetrying && strings.Contains(s.Detail, "min.insync.replicas")
		})
	}
	for _, group := range []string{"first", "second"} { // a whole poll lies between them
		east.Check(east.Admin.CommitAllOffsets(east.Ctx, group, offsetOf("other", 1)))
		awaitOffset(west, group, "other", 1)
	}
	offsets, err := west.Admin.FetchOffsets(west.Ctx, "billing")
	west.Check(err)
	if got, _ := offsets.Lookup("orders", 0); got.At != position {
		t.Errorf("the group is at offset %d, want %d", got.At, position)
	}

	source.Kill()
	startLast()
	west.Mirror("failover")
	west.FinishQueue()
}
