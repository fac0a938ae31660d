package group

import (
	"fmt"
	"testing"

	"ringlog/group/coord"
	"ringlog/meta"
)

// grow adds partitions to a topic, as the cluster does once there are coordinators of groups.
func (r *offsetsRig) grow(topic string, count int) {
	r.Helper()
	found, _ := r.image.Topic(topic)
	more := meta.MorePartitions{Topic: found.ID, Count: int32(count)}
	for p := len(found.Partitions); p < count; p++ {
		more.LogIDs = append(more.LogIDs, meta.LogID{found.ID[0], byte(p >> 8), byte(p), 1})
	}
	r.apply(meta.CreatePartitions{Topics: []meta.MorePartitions{more}})
}

func (r *offsetsRig) apply(command meta.Command) {
	r.Helper()
	image, _, _, err := meta.Apply(r.image, r.image.Index+1, command)
	if err != nil {
		r.Fatal(err)
	}
	r.image = image
}

// expect holds what a group has committed for a partition against want, now and after a restart.
func (r *offsetsRig) expect(group, topic string, partition int32, want int64) {
	r.Helper()
	for _, when := range []string{"now", "after a restart"} {
		if got := r.fetch(group, topic, partition).Offset; got != want {
			r.Errorf("%s group %s has committed %d for %s-%d, want %d", when, group, got, topic, partition, want)
		}
		r.restart()
	}
}

// KAFKA-12261: with auto.offset.reset=latest a consumer passes over what was written to a new partition before it learned of
// it. Here every group that reads the topic has committed offset 0 there by then, and nobody else has.
func TestEveryGroupOfATopicBeginsNewPartitionsAtTheirFirstRecord(t *testing.T) {
	r := newMembersRig(t, "orders", "payments", meta.OffsetsTopic)
	r.must(r.commit("went home", "orders", 41))
	r.must(r.commit("elsewhere", "payments", 41))
	r.joined("has not committed", "consumer", "orders")
	r.joined("connectors", "connect", "orders")

	r.grow("orders", 6)
	r.notify(&PartitionsAdded{Image: r.image})
	for _, group := range []string{"went home", "has not committed"} {
		r.expect(group, "orders", 4, 0)
		r.expect(group, "orders", 5, 0)
		r.expect(group, "orders", 3, NoOffset)
	}
	r.expect("went home", "orders", 0, 41)
	for _, group := range []string{"elsewhere", "connectors", "comes later"} {
		r.expect(group, "orders", 4, NoOffset)
	}
}

// A member that has sent its first join, and waits for the others, is in the group.
func TestAMemberThatHasOnlyBegunToJoinCounts(t *testing.T) {
	r := newMembersRig(t, "orders", meta.OffsetsTopic)
	r.config.InitialRebalanceDelayMillis = 3000
	r.machine.makeGroup("readers").classic = &classicGroup{protocolType: protocolTypeConsumer, members: []*classicMember{
		{protocols: []Protocol{{Name: "range", Metadata: []byte{0, 3, 0, 0, 0, 1, 0, 6, 'o', 'r', 'd', 'e', 'r', 's'}}}},
	}}
	r.grow("orders", 5)
	r.notify(&PartitionsAdded{Image: r.image})
	if got := r.machine.group("readers").offsets.topic("orders").get(4); got == nil || got.offset != 0 {
		t.Errorf("it has committed %+v, want offset 0", got)
	}
}

// What a group commits itself, before the notice or after it, is never written over.
func TestACommitOfTheGroupItselfStays(t *testing.T) {
	r := newMembersRig(t, "orders", meta.OffsetsTopic)
	r.must(r.commit("readers", "orders", 1))
	r.grow("orders", 3000)
	ahead := r.commit("readers", "orders", 0)
	ahead.Topics[0].Partitions = []OffsetCommitPartition{{Partition: 5, Offset: 55}}
	r.must(ahead)
	r.notify(&PartitionsAdded{Image: r.image}) // writes the first thousand
	behind := r.commit("readers", "orders", 0)
	behind.Topics[0].Partitions = []OffsetCommitPartition{{Partition: 2999, Offset: 77}}
	r.must(behind)
	r.pass(100)
	r.expect("readers", "orders", 5, 55)
	r.expect("readers", "orders", 2999, 77)
	r.expect("readers", "orders", 2000, 0)
}

// A crash may come before any of it is written, or in the middle: the image still has the growth, and the next machine
// goes on. Once the coordinators have said that it is done, who comes later decides for himself where to begin.
func TestAMachineThatWasLoadedGoesOnWithWhatACrashLeft(t *testing.T) {
	for written := range 4 { // thousands of offsets that the log has
		t.Run(fmt.Sprint(written, " steps"), func(t *testing.T) {
			r := newMembersRig(t, "orders", meta.OffsetsTopic)
			r.must(r.commit("readers", "orders", 1))
			r.grow("orders", 2504)
			if written > 0 {
				r.notify(&PartitionsAdded{Image: r.image})
			}
			for range written - 1 {
				r.pass(1)
			}
			r.restart()
			r.pass(10)
			if _, is := r.ask(&AwaitFirstOffsets{}).(*FirstOffsetsWritten); !is {
				t.Error("no answer says that the offsets are written")
			}
			r.apply(meta.EndGrowths{Broker: 1, Index: r.image.Index})
			r.must(r.commit("newcomers", "orders", 1))
			r.restart()
			for _, partition := range []int32{4, 1003, 2503} {
				r.expect("readers", "orders", partition, 0)
				r.expect("newcomers", "orders", partition, NoOffset)
			}
		})
	}
}

// Who is told that the offsets are written is told after the last of them.
func TestTheAnswerWaitsForTheLastOffset(t *testing.T) {
	r := newMembersRig(t, "orders", meta.OffsetsTopic)
	r.must(r.commit("readers", "orders", 1))
	r.grow("orders", 4+firstOffsetsPerStepMax+1)
	r.notify(&PartitionsAdded{Image: r.image})
	before := len(r.log)
	const token = 1000
	var effects coord.Effects
	r.machine.Step(r.now, coord.Request{Token: token, Body: &AwaitFirstOffsets{}}, &effects)
	if len(effects.Answers) != 0 {
		t.Fatal("it is answered with an offset still to be written")
	}
	r.pass(1)
	if _, answered := r.answers[token]; !answered || len(r.log) != before+1 {
		t.Errorf("answered: %v, %d records more, want 1", answered, len(r.log)-before)
	}
}
