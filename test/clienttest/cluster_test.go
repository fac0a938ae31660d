package clienttest

import (
	"flag"
	"sync"
	"testing"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
)

var onCluster = flag.Bool("cluster", false, "run against three brokers and kill one of them during each test")

// startFailingCluster returns the bootstrap broker of a cluster whose third node
// is killed five seconds into the test and restarted ten seconds later.
func startFailingCluster(t *testing.T) *ringlogtest.Broker {
	cluster := ringlogtest.StartCluster(t, 3)
	var killer sync.WaitGroup
	t.Cleanup(killer.Wait)
	killer.Go(func() {
		ctx, victim := t.Context(), cluster.Nodes[2]
		if pacing.Sleep(ctx, 5*time.Second) != nil {
			return
		}
		t.Logf("killing node %d", victim.ID)
		victim.Kill()
		if pacing.Sleep(ctx, 10*time.Second) != nil {
			return
		}
		if err := victim.Launch(); err != nil {
			t.Error(err)
		}
	})
	return &ringlogtest.Broker{Address: cluster.Nodes[0].Kafka}
}

// stableAddress is for programs that count brokers or use unreplicated topics, so that none may be killed.
func stableAddress(t *testing.T, broker *ringlogtest.Broker) string {
	if *onCluster || *rolling {
		return ringlogtest.StartCluster(t, 3).Nodes[0].Kafka
	}
	return broker.Address
}
