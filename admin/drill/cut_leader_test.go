package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
	"ringlog/admin/drill/peerproxy"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/testenv"
)

func TestFirewalledLeaderStepsDown(t *testing.T) {
	t.Parallel()
	options := testOptions(t)
	options.Partitions, options.Interval = 3, 200*time.Millisecond
	report, err := Scenarios["firewall-leader"].Execute(t.Context(), options)
	expectIntact(t, report, err)
}

// expectTakeover waits until a broker leads no partition of the topics, or of any topic, and checks that this holds
// for several rounds of preferred elections.
func (r *Run) expectTakeover(ctx context.Context, cut int32, topics ...string) error {
	deposed := func(ctx context.Context) error {
		details, err := r.Admin.ListTopicsWithInternal(ctx, topics...)
		details.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader == cut {
				err = fmt.Errorf("broker %d leads %s-%d", cut, p.Topic, p.Partition)
			}
		})
		return err
	}
	err := devcluster.Await(ctx, "the followers to lead", deposed)
	for round := 0; err == nil && round < 3; round++ {
		err = errors.Join(r.AwaitWrites(), pacing.Sleep(ctx, 2*time.Second), deposed(ctx))
	}
	return err
}

func TestCutLeaderStaysDeposed(t *testing.T) {
	testenv.SoakOnly(t)
	const cut = 1
	isBroker := func(id int32) bool { return id < devcluster.FirstControllerID }
	both := func(from, to int32) bool { return isBroker(from) && isBroker(to) && (from == cut || to == cut) }
	for name, c := range map[string]struct {
		rule     peerproxy.Rule
		settings []string
	}{
		"both directions":     {rule: both},
		"inbound":             {rule: func(from, to int32) bool { return isBroker(from) && to == cut }},
		"outbound":            {rule: func(from, to int32) bool { return from == cut && isBroker(to) }},
		"a minimum of 1":      {both, []string{"min.insync.replicas=1"}},
		"the ISR has shrunk":  {both, []string{"replica.lag.time.max.ms=2000"}},
		"with relaxed topics": {both, []string{"log.flush.interval.messages=1000"}},
	} {
		t.Run(name, func(t *testing.T) {
			options := testOptions(t)
			options.Proxy, options.Transactions, options.Cluster.Controllers = true, true, 1
			options.Cluster.Settings = append(c.settings, "ringlog.journal.bytes=4MiB", "leader.imbalance.check.interval.seconds=1")
			report, err := Execute(t.Context(), options, func(ctx context.Context, r *Run) error {
				r.network.Cut(c.rule)
				defer r.network.Cut(nil)
				if err := r.expectTakeover(ctx, cut); err != nil {
					return err
				}
				if _, err := r.command(ctx, "cluster", "status", "--brokers", r.Nodes[1].Kafka); err == nil || !strings.Contains(err.Error(), "broker 2 cannot connect to [1]") {
					return fmt.Errorf("cluster status: %v", err)
				}
				if _, err := r.Admin.CreateTopic(ctx, 3, Replicas, nil, "new"); err != nil {
					return err
				}
				return r.expectTakeover(ctx, cut)
			})
			expectIntact(t, report, err)
		})
	}
}

// The leader is also the controller and keeps its quorum, so it fences the followers that it cannot hear.
func TestControllerThatIsCutFromItsFollowersStepsDown(t *testing.T) {
	testenv.SoakOnly(t)
	options := testOptions(t)
	options.Proxy, options.Partitions, options.Cluster.Nodes = true, 1, 5
	options.Cluster.Settings = []string{"ringlog.journal.bytes=4MiB", "broker.session.timeout.ms=5000", "leader.imbalance.check.interval.seconds=1"}
	report, err := Execute(t.Context(), options, func(ctx context.Context, r *Run) error {
		controller, err := r.Find(Controller, 0)
		if err != nil {
			return err
		}
		followers := []int32{1 + controller.ID%5, 1 + (controller.ID+1)%5}
		if _, err := r.Admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{Topic: {0: append([]int32{controller.ID}, followers...)}}); err != nil {
			return err
		}
		err = devcluster.Await(ctx, "the controller to lead", func(ctx context.Context) error {
			topics, err := r.Admin.ListTopics(ctx, Topic)
			if p := topics[Topic].Partitions[0]; err == nil && (p.Leader != controller.ID || len(p.Replicas) != Replicas || len(p.ISR) != Replicas) {
				return fmt.Errorf("%+v", p)
			}
			return err
		})
		if err != nil {
			return err
		}
		r.network.Cut(func(from, to int32) bool {
			return from == controller.ID && slices.Contains(followers, to) || to == controller.ID && slices.Contains(followers, from)
		})
		defer r.network.Cut(nil)
		return r.expectTakeover(ctx, controller.ID, Topic)
	})
	expectIntact(t, report, err)
}

// Only a comparison can show that a restarted follower is complete, and stopping the leader starts one.
func TestStoppingACutLeaderElectsItsRestartedFollowers(t *testing.T) {
	testenv.SoakOnly(t)
	options := testOptions(t)
	options.Proxy, options.Transactions, options.Cluster.Controllers = true, true, 1
	report, err := Execute(t.Context(), options, func(ctx context.Context, r *Run) error {
		cut, followers := r.Nodes[0], r.Nodes[1:]
		if err := errors.Join(followers[0].Stop(), followers[1].Stop()); err != nil {
			return err
		}
		return r.Apply(firewall, cut, func() error {
			if err := errors.Join(followers[0].Start(ctx), followers[1].Start(ctx)); err != nil {
				return err
			}
			err := devcluster.Await(ctx, "status to name the cut", func(ctx context.Context) error {
				if _, err := r.command(ctx, "cluster", "status", "--brokers", followers[0].Kafka); err == nil || !strings.Contains(err.Error(), "cannot connect to [1]") {
					return fmt.Errorf("cluster status: %v", err)
				}
				return nil
			})
			if err != nil {
				return err
			}
			return r.Apply(Terminate, cut, func() error { return r.expectTakeover(ctx, cut.ID) })
		})
	})
	expectIntact(t, report, err)
}

// With one partition, the consumers fetch from no other broker than the one that is cut off.
func TestConsumersLeaveACutOffBroker(t *testing.T) {
	testenv.SoakOnly(t)
	options := testOptions(t)
	options.Proxy, options.Partitions = true, 1
	report, err := Execute(t.Context(), options, func(ctx context.Context, r *Run) error {
		leader, err := r.Find(Leader, 0)
		if err != nil {
			return err
		}
		worker, err := r.newClient(ctx, kgo.ShareGroup("workers"), kgo.ConsumeTopics(Topic))
		if err != nil {
			return err
		}
		defer worker.Close()
		workUpTo := func(offset int64) error {
			return devcluster.Await(ctx, "the queue worker", func(ctx context.Context) error {
				if !slices.ContainsFunc(worker.PollFetches(ctx).Records(), func(r *kgo.Record) bool { return r.Offset >= offset }) {
					return fmt.Errorf("it has not reached offset %d", offset)
				}
				return nil
			})
		}
		if err := workUpTo(0); err != nil {
			return err
		}
		return r.Apply(Isolate, leader, func() error {
			if err := r.AwaitWrites(); err != nil {
				return err
			}
			id := r.history.Send(history.Stream{Producer: "marker"})
			key, value := encode(id)
			marker, err := r.client.ProduceSync(ctx, &kgo.Record{Key: key, Value: value}).First()
			if err != nil {
				return err
			}
			r.history.Acknowledge(id, marker.Offset, time.Since(r.began))
			if err := workUpTo(marker.Offset); err != nil {
				return err
			}
			return devcluster.Await(ctx, "the consumers", func(context.Context) error {
				if !r.history.ReadByAll(history.Record{Offset: marker.Offset, ID: id}) {
					return errors.New("a group has not read the new leader's records")
				}
				return nil
			})
		})
	})
	expectIntact(t, report, err)
}
