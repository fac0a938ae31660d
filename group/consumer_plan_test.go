package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/assign"
	"ringlog/group/coord"
)

// plannedGroup is a group of the size that the design is made for, each member with what it was told.
type plannedGroup struct {
	machine *Machine
	now     int64
	told    map[string]assign.Partitions
	epochs  map[string]int32
	owned   map[string]assign.Partitions // what it last said it owns

	effects coord.Effects
	plan    plan
}

func newPlannedGroup(partitions int) *plannedGroup {
	topics := newTestTopics()
	topics.create("orders", partitions)
	config := testConfig()
	config.Consumer.AssignmentIntervalMillis.Value = 1000
	g := &plannedGroup{machine: New(config, topics.image), now: 1_700_000_000_000, told: map[string]assign.Partitions{}, epochs: map[string]int32{},
		owned: map[string]assign.Partitions{}}
	return g
}

// beat is one heartbeat of a member, which acknowledges what it was last told when it has not yet.
func (g *plannedGroup) beat(id string) *ConsumerHeartbeatAnswer {
	request := &ConsumerHeartbeat{GroupID: "g", MemberID: id, Epoch: g.epochs[id], RebalanceTimeoutMillis: -1}
	wire := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	wire.Version, wire.Group, wire.MemberID, wire.MemberEpoch = 1, "g", id, request.Epoch
	if request.Epoch == JoinEpoch || !g.owned[id].Equal(g.told[id]) {
		request.OwnedGiven, request.Owned = true, g.told[id]
		for _, of := range g.told[id] {
			wire.Topics = append(wire.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: of.Topic, Partitions: of.Partitions})
		}
		g.owned[id] = g.told[id]
	}
	if request.Epoch == JoinEpoch {
		request.Names, request.RebalanceTimeoutMillis = []string{"orders"}, 60_000
		wire.SubscribedTopicNames = request.Names
	}
	g.plan.step(&g.effects, func(effects *coord.Effects) { g.machine.Step(g.now, coord.Request{Token: 1, Body: request}, effects) })
	answer := g.effects.Answers[0].Body.(*ConsumerHeartbeatAnswer)
	if answer.Err != nil {
		panic(answer.Err)
	}
	if request.OwnedGiven {
		g.plan.message(wire)
	}
	if g.epochs[id] = answer.Epoch; answer.HasAssignment {
		g.told[id] = answer.Assignment
		wire := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		wire.Version, wire.MemberID, wire.MemberEpoch = 1, &answer.MemberID, answer.Epoch
		wire.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		for _, of := range answer.Assignment {
			wire.Assignment.Topics = append(wire.Assignment.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: of.Topic, Partitions: of.Partitions})
		}
		g.plan.message(wire)
	}
	return answer
}

// pass lets time pass.
func (g *plannedGroup) pass(millis int64) {
	g.now += millis
	for g.machine.NextMillis() <= g.now {
		g.plan.step(&g.effects, func(effects *coord.Effects) { g.machine.Tick(g.now, effects) })
	}
}

// settle has all members send heartbeats, in rounds five seconds apart, until nothing is stored any more. It returns how
// many rounds changed something.
func (g *plannedGroup) settle(members []string) (rounds int) {
	for {
		before := g.plan.records
		for _, id := range members {
			g.beat(id)
		}
		g.pass(5_000)
		if g.plan.records == before {
			return rounds
		}
		rounds++
	}
}

// KIP-1263: a group of more than 100 members does not get a target for each member that joins, and none waits longer than the
// interval for its own.
func TestALargeGroupIsAssignedOnceInAnInterval(t *testing.T) {
	g := newPlannedGroup(1_000)
	ids := make([]string, 300)
	for n := range ids {
		ids[n] = fmt.Sprintf("member-%03d", n)
		g.beat(ids[n])
	}
	group := g.machine.group("g").consumer
	const epoch, assigned = firstEpoch + 300, firstEpoch + assignAtOnceMembersMax
	if group.epoch != epoch || group.assignmentEpoch != assigned {
		t.Errorf("after 300 have joined at once the epoch is %d and the target is of %d, want %d and %d", group.epoch, group.assignmentEpoch, epoch, assigned)
	}
	if state := group.state(); state != stateAssigning {
		t.Errorf("the group is %s", state)
	}
	g.pass(1_000)
	if group.assignmentEpoch != epoch {
		t.Errorf("a second later the target is of %d", group.assignmentEpoch)
	}
	g.settle(ids)
	for _, id := range ids {
		if count := g.told[id].Count(); count < 3 || count > 4 {
			t.Errorf("%s has %d partitions", id, count)
		}
	}
}

func TestAssignmentIntervalChangesAtRunTime(t *testing.T) {
	g := newPlannedGroup(1_000)
	config := *g.machine.config
	config.Consumer.AssignmentIntervalMillis.Value = 0
	(&ImageChanged{Image: g.machine.image, Config: &config}).step(g.machine, call{nowMillis: g.now, effects: new(coord.Effects)})
	for n := range 2 * assignAtOnceMembersMax {
		g.beat(fmt.Sprint(n))
	}
	if group := g.machine.group("g").consumer; group.assignmentEpoch != group.epoch {
		t.Errorf("the target is of epoch %d, want %d", group.assignmentEpoch, group.epoch)
	}
}

// The clock was a day ahead when the target was computed, and has been put right before the coordinator was loaded again: the interval is no day.
func TestALargeGroupIsAssignedAlthoughTheClockWasAhead(t *testing.T) {
	g := newPlannedGroup(1_000)
	ids := make([]string, 300)
	for n := range ids {
		ids[n] = fmt.Sprintf("member-%03d", n)
	}
	g.settle(ids)
	var stored coord.Effects
	g.machine.group("g").consumer.storeAll(call{nowMillis: g.now, effects: &stored})
	g.now -= day
	g.machine = New(g.machine.config, g.machine.image)
	for _, record := range stored.Records {
		if err := g.machine.Replay(record); err != nil {
			t.Fatal(err)
		}
	}
	g.machine.Loaded(g.now, &g.effects)
	g.beat("member-new")
	g.pass(1_000)
	if group := g.machine.group("g").consumer; group.assignmentEpoch != group.epoch {
		t.Errorf("a second after a member has joined the target is of epoch %d, the group's is %d", group.assignmentEpoch, group.epoch)
	}
}

// A heartbeat that changes nothing is what coordinators of these groups are asked most: it costs its answer and nothing else,
// whatever the size of the group.
func TestAConsumerHeartbeatAllocatesItsAnswer(t *testing.T) {
	g := newPlannedGroup(200)
	ids := make([]string, 90)
	for n := range ids {
		ids[n] = fmt.Sprintf("member-%02d", n)
	}
	g.settle(ids)
	request := &ConsumerHeartbeat{GroupID: "g", MemberID: ids[50], Epoch: g.epochs[ids[50]], RebalanceTimeoutMillis: -1}
	var effects coord.Effects
	if allocations := testing.AllocsPerRun(1000, func() {
		effects.Reset()
		g.machine.Step(g.now, coord.Request{Token: 1, Body: request}, &effects)
	}); allocations > 1 {
		t.Errorf("a heartbeat takes %v allocations", allocations)
	}
	if answer := effects.Answers[0].Body.(*ConsumerHeartbeatAnswer); answer.Err != nil || answer.HasAssignment || len(effects.Records) > 0 {
		t.Errorf("answered with %+v", answer)
	}
}
