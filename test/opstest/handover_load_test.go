package opstest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/rebalance"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/testenv"
)

func TestPlannedLeaderChangesSucceedUnderLoad(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders -p 6", "")
	client := s.client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	sent, done := 0, make(chan error, 1)
	go func() {
		var err error
		for err == nil && pacing.Sleep(ctx, time.Millisecond) == nil {
			records := make([]*kgo.Record, 12)
			for i := range records {
				records[i] = &kgo.Record{Topic: "orders", Value: fmt.Append(nil, sent)}
				sent++
			}
			err = client.ProduceSync(t.Context(), records...).FirstErr()
		}
		done <- err
	}()

	admin := kadm.NewClient(s.client())
	for _, leader := range []int32{2, 3, 1} {
		s.assign("orders", leader, leader%3+1, (leader+1)%3+1)
		s.run("cluster elect", "")
		s.eventuallyLeads(admin, leader)
	}
	s.assign("orders", 2, 3) // removes the leader and adds no replica
	s.eventuallyLeads(admin, 2)
	s.assign("orders", 3, 1) // removes the leader once a new replica has caught up
	s.eventuallyLeads(admin, 3)
	s.run("cluster balance --replication-factor 3 --topic orders --execute", "Done")
	began := time.Now()
	must(t, s.Nodes[0].Stop())
	t.Log("the shutdown took", time.Since(began))
	must(t, s.Nodes[0].Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.run("cluster elect", "")

	stop()
	must(t, <-done)
	s.fill("orders", 6, 0) // once these are committed, so is everything before them
	stored := map[string]bool{}
	for value := range strings.FieldsSeq(s.run("consume orders --until end", "")) {
		stored[value] = true
	}
	if len(stored) != sent {
		t.Fatalf("%d of %d acknowledged records are left", len(stored), sent)
	}
}

func (s *site) eventuallyLeads(admin *kadm.Client, leader int32) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), "the leader", func(ctx context.Context) error {
		if topics, err := admin.ListTopics(ctx, "orders"); err != nil || topics["orders"].Partitions[0].Leader != leader {
			return fmt.Errorf("%v: %+v", err, topics)
		}
		return nil
	}))
}

func TestBalanceKeepsAReplicaThatWasAddedAfterItsPlan(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders -p 2 --replication-factor 1", "")
	assignBoth := func(replicas ...int32) {
		response, err := kadm.NewClient(s.client()).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"orders": {0: replicas, 1: replicas}})
		must(t, err)
		must(t, response.Error())
	}
	assignBoth(1)
	s.eventually("cluster status", "is healthy")
	s.awaitReplicas(map[string]int{"orders": 1})
	cluster := rebalance.New(s.client())
	plan, err := cluster.Plan(t.Context(), rebalance.Goal{Topics: []string{"orders"}}, 0)
	must(t, err)
	assignBoth(1, 2, 3)
	s.awaitReplicas(map[string]int{"orders": 3})
	if err := cluster.Execute(t.Context(), plan, func(*rebalance.Plan) {}); err == nil || !strings.Contains(err.Error(), "run the command again") {
		t.Fatalf("the outdated plan %+v returned %v", plan, err)
	}
	s.awaitReplicas(map[string]int{"orders": 3})
}
