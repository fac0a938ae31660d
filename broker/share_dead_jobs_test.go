package broker_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

func TestDeadJobsOutlastFailovers(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		expectDead := func(want string) {
			q.Helper()
			list, err := q.nodes[3].Queues().DeadJobs(q.Context(), queueID, q.orders, 0)
			if q.check(err); fmt.Sprint(list.Ranges) != want {
				q.Fatalf("the dead jobs are %v, want %s", list.Ranges, want)
			}
		}
		w := q.worker(1)
		q.produce("a", "b", "c", "d")
		w.expect(0, "0-3#1")
		w.ack(0, 0, share.Reject) // an older release could not read it
		q.commit(meta.RaiseLevel{Level: meta.FeatureDeadJobs.Level()})
		w.ack(1, 2, share.Reject)
		w.ack(3, 3, share.Accept)
		q.elect(meta.OffsetsTopic, 3)
		q.elect("orders", 2)
		expectDead("[{1 2 1 rejected  0}]")

		done, err := q.nodes[1].Queues().Redrive(q.Context(), queueID, q.orders, share.Redrive{Offsets: []int64{0, 2, 3}, Kept: true})
		if q.check(err); done.Revived != 1 {
			q.Fatalf("%+v, want only offset 2 revived", done)
		}
		q.elect("orders", 1)
		expectDead("[{1 1 1 rejected  0}]")
		q.worker(1).expect(0, "2-2#1")
	})
}

func TestRinglogQueueBacksOffOnEveryLeader(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.FeatureQueueDefaults.Level()})
		_, err := q.heartbeat("m", group.LeaveEpoch)
		q.check(err)
		_, err = broker.AskGroup[*group.Deleted](q.Context(), q.nodes[2].Broker, queueID, &group.Delete{GroupID: queueID})
		q.check(err)
		_, err = q.nodes[2].ShareHeartbeat(q.Context(), &group.ShareHeartbeat{GroupID: queueID, MemberID: "m", Names: []string{"orders"}, RinglogWorker: true})
		q.check(err)
		q.produce("a")
		q.elect(meta.OffsetsTopic, 3)
		q.elect("orders", 2)
		w := q.worker(2)
		w.expect(0, "0-0#1")
		w.ack(0, 0, share.Release)
		if p := q.describe(); p.BackedOff != 1 { // the rig's clock stands still
			q.Fatalf("after a failure: %+v", p)
		}
		w.expect(time.Minute, "0-0#2")
		if defaults, err := q.nodes[1].Queues().QueueDefaults(q.Context(), queueID); defaults != meta.QueueDefaultsRinglog {
			q.Fatalf("another broker reports %v, %v", defaults, err)
		}
	})
}

func TestDeadJobsStayWithinTheirShareOfTheGroupsMemory(t *testing.T) {
	const jobs, groupsBytes = 2000, 8 * 3000
	synctest.Test(t, func(t *testing.T) {
		c := formCluster(t)
		c.adjust = func(o *broker.Options) { o.GroupsBytesMax = groupsBytes }
		c.startAll(nil)
		q := newQueue(c)
		q.commit(meta.RaiseLevel{Level: meta.FeatureDeadJobs.Level()})
		w := q.worker(1)
		q.produce(make([]string, jobs)...)
		w.expect(0, fmt.Sprintf("0-%d#1", jobs-1))
		acks := []broker.ShareAcks{{SharePartition: q.orders}}
		for offset := int64(0); offset < jobs; offset += 2 {
			acks[0].Acks = append(acks[0].Acks, share.Ack{First: offset, Last: offset, Type: share.Reject},
				share.Ack{First: offset + 1, Last: offset + 1, Type: share.Accept})
		}
		w.Acknowledge(q.Context(), acks)
		q.check(acks[0].Err)
		settle()
		list, err := q.nodes[3].Queues().DeadJobs(q.Context(), queueID, q.orders, 0)
		q.check(err)
		if kept := len(list.Ranges); kept < 250 || kept > 750 {
			q.Fatalf("%d ranges are kept, want those that fit into 3,000 bytes", kept)
		}
		for _, ack := range acks[0].Acks {
			listed := slices.ContainsFunc(list.Ranges, func(r share.DeadRange) bool { return r.First <= ack.First && ack.First <= r.Last })
			if ack.Type == share.Reject && !listed {
				q.Fatalf("job %d is lost", ack.First)
			}
		}
	})
}

func TestDeadJobsAreCountedExactlyThroughFailoversAtTheLimit(t *testing.T) {
	const rounds, jobs, groupsBytes = 30, 2000, 8 * 3000
	synctest.Test(t, func(t *testing.T) {
		c := formCluster(t)
		c.adjust = func(o *broker.Options) { o.GroupsBytesMax = groupsBytes }
		c.startAll(nil)
		q := newQueue(c)
		q.commit(meta.RaiseLevel{Level: meta.FeatureDeadList.Level()})
		leader := int32(1)
		for round := range int64(rounds) {
			w, first := q.worker(leader), round*jobs
			q.check(q.nodes[leader].send(keyed(make([]string, jobs)...)).result())
			w.expect(0, fmt.Sprintf("%d-%d#1", first, first+jobs-1))
			acks := []broker.ShareAcks{{SharePartition: q.orders}}
			for offset := first; offset < first+jobs; offset += 20 {
				acks[0].Acks = append(acks[0].Acks, share.Ack{First: offset, Last: offset + 9, Type: share.Reject},
					share.Ack{First: offset + 10, Last: offset + 19, Type: share.Accept})
			}
			w.Acknowledge(q.Context(), acks)
			q.check(acks[0].Err)
			leader = leader%3 + 1
			q.elect("orders", leader)
		}
		list, err := q.nodes[3].Queues().DeadJobs(q.Context(), queueID, q.orders, 0)
		q.check(err)
		var listed int64
		states := map[int64]share.JobState{60_000: share.JobWaiting}
		for _, r := range list.Ranges {
			listed += r.Jobs()
			if r.Accepted > 0 {
				states[r.First] = share.JobMaybeDead
			}
		}
		if counted := q.describe().Dead; counted != 30_000 || listed != 30_000 || len(states) == 1 {
			q.Errorf("%d jobs are counted and %d listed, with %d mixed ranges", counted, listed, len(states)-1)
		}
		for offset, want := range states {
			if job, err := q.nodes[2].Queues().JobState(q.Context(), queueID, q.orders, offset); err != nil || job.State != want {
				q.Errorf("job %d is %+v, want %s: %v", offset, job, want, err)
			}
		}
	})
}

func TestIdleQueueKnowsWhichDeadJobsAreListedBeforeTheUpgradeIsFinalized(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		w := q.worker(1)
		q.produce("a", "b", "c")
		w.expect(0, "0-2#1")
		w.ack(0, 0, share.Reject) // counted, but not listed
		q.commit(meta.RaiseLevel{Level: meta.FeatureDeadJobs.Level()})
		w.ack(1, 2, share.Reject)
		q.elect("orders", 2)
		if p := q.describe(); p.Dead != 3 || p.DeadUnlisted != 1 {
			q.Errorf("%d jobs are dead and %d unlisted, want 3 and 1", p.Dead, p.DeadUnlisted)
		}
	})
}
