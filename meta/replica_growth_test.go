package meta

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
)

// newGrowing has a topic "t" that was created on broker 0 alone, before the brokers in the other racks joined.
func newGrowing(t *testing.T, partitions int, racks string) *cluster {
	c := newReplicated(t, racks[:1])
	c.must(RaiseLevel{Level: LevelMax})
	growing := topic(t, "t", partitions, 1)
	growing.Intend(3)
	c.create(growing, topic(t, "u", 1, 1))
	if _, short := c.image.PlanReplicaGrowth(10); short > 0 {
		t.Fatalf("%d partitions are short on a single broker", short)
	}
	for id := int32(1); int(id) < len(racks); id++ {
		c.must(JoinCluster{ID: id, PeerAddress: "peer:1", Voters: 3})
		c.must(StartBroker{ID: id, Rack: new(racks[id : id+1]), MinISR: 2})
	}
	return c
}

func TestReplicaGrowthSpansRacksAndIsBounded(t *testing.T) {
	c := newGrowing(t, 6, "aabbc")
	command, short := c.image.PlanReplicaGrowth(4)
	if len(command.Partitions) != 4 || short != 6 {
		t.Fatalf("%d short, %+v", short, command)
	}
	applyChecked(t, c, command)
	for i, p := range c.topic("t").Partitions[:4] {
		if want := []int32{0, 2 + int32(i%2), 4}; !slices.Equal(slices.Sorted(slices.Values(p.Target)), want) || p.Leader != 0 || p.MinISR != 1 {
			t.Errorf("%+v, want replicas %v and a minimum that the leader meets alone", p, want)
		}
	}
	if command, short = c.image.PlanReplicaGrowth(4); len(command.Partitions) != 0 || short != 2 {
		t.Errorf("while four are copied: %d short, %+v", short, command)
	}
	for _, b := range c.image.Brokers()[2:] {
		c.must(FenceBroker{ID: b.ID, Epoch: b.Epoch})
	}
	if command, _ = c.image.PlanReplicaGrowth(4); len(command.Partitions) != 2 || !slices.Equal(command.Partitions[0].Replicas, []int32{0, 1}) {
		t.Errorf("while the copies wait for fenced brokers: %+v", command)
	}
}

func TestReplicaGrowthYieldsToTheOperator(t *testing.T) {
	for name, test := range map[string]struct {
		replicas []int32
		intended int
	}{"move": {[]int32{1}, 3}, "smaller factor": {[]int32{0, 1}, 0}, "full factor": {[]int32{2, 1, 0}, 3}} {
		c := newGrowing(t, 1, "abc")
		planned, _ := c.image.PlanReplicaGrowth(1)
		applyChecked(t, c, ReassignPartitions{[]Reassignment{{c.topic("t").ID, 0, test.replicas}}})
		err := c.must(planned).(Applied).Errors[0]
		if topic := c.topic("t"); !errors.Is(err, ErrStalePartition) || topic.IntendedFactor() != test.intended || !slices.Equal(topic.Partitions[0].Target, test.replicas) {
			t.Errorf("%s: %v, %+v", name, err, topic)
		}
	}
}

func TestIntendedFactorSurvivesReplacedSettings(t *testing.T) {
	c := newGrowing(t, 1, "a")
	if err := c.alter(ConfigAlteration{Scope: ConfigOfTopic, Topic: c.topic("t").ID, Replace: true}); err != nil || c.topic("t").IntendedFactor() != 3 {
		t.Errorf("%v, %+v", err, c.topic("t"))
	}
}

func TestGrowReplicasFixture(t *testing.T) {
	got := fmt.Sprintf("%x\n", AppendCommand(nil, GrowReplicas{[]Reassignment{{TopicID{5}, 1, []int32{1, 2, 3}}}}))
	if want, err := os.ReadFile("testdata/grow-replicas-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}
