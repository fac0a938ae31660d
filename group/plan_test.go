package group

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/assign"
	"ringlog/group/coord"
	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

// plan is what it costs a group that one more member joins, until everybody has what it is to have.
type plan struct {
	revoked int // partitions that their owners gave up
	stopped int // members that gave something up
	rounds  int // rebalances of all members; of a consumer group, rounds of heartbeats in which something was stored

	messages, messageBytes int // requests and answers beyond ordinary heartbeats, as they are on the wire
	records, recordBytes   int // stored
	steps                  int // of the machine
	total, longest         time.Duration
}

// step has the machine do something, and counts what it costs.
func (p *plan) step(effects *coord.Effects, do func(*coord.Effects)) {
	effects.Reset()
	began := time.Now()
	do(effects)
	took := time.Since(began)
	p.steps, p.total, p.longest = p.steps+1, p.total+took, max(p.longest, took)
	p.records += len(effects.Records)
	for _, record := range effects.Records {
		p.recordBytes += len(record.Key) + len(record.Value)
	}
}

// message counts a request or an answer.
func (p *plan) message(m interface{ AppendTo([]byte) []byte }) {
	p.messages++
	p.messageBytes += len(m.AppendTo(nil))
}

// The figures behind "cooperative disturbs 1 in N": 12,000 members share the 16,384 partitions of the design, and one more
// joins. An eager group gives up everything, so that what it gives up and what an incremental one does are as N+1
// to 1 whatever the number of partitions; to be seen in whole partitions where N+1 divides them, in the second plan.
func TestOneMemberJoinsTwelveThousand(t *testing.T) {
	members, partitions := 12_000, 16_384
	if !testenv.Soak() || raceEnabled {
		members, partitions = 1_200, 1_638
	}
	for _, partitions := range []int{partitions, 2 * (members + 1)} {
		eager, cooperative := planClassic(t, members, partitions, false), planClassic(t, members, partitions, true)
		consumer := planConsumer(t, members, partitions)
		var text strings.Builder
		table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', tabwriter.AlignRight)
		fmt.Fprint(table, "\t gives up\t members stop\t rounds\t messages\t bytes\t records\t bytes\t steps\t a step\t longest\t\n")
		for _, row := range []struct {
			name string
			*plan
		}{{"eager", eager}, {"cooperative", cooperative}, {"KIP-848", consumer}} {
			fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%v\t%v\t\n", row.name, row.revoked, row.stopped, row.rounds, row.messages, row.messageBytes,
				row.records, row.recordBytes, row.steps, (row.total / time.Duration(row.steps)).Round(10*time.Nanosecond), row.longest.Round(time.Microsecond))
		}
		table.Flush()
		t.Logf("one more joins %d members on %d partitions; given up, eager : cooperative : KIP-848 = %d : %d : %d, or %d : 1\n%s",
			members, partitions, eager.revoked, cooperative.revoked, consumer.revoked, eager.revoked/cooperative.revoked, text.String())

		due := partitions / (members + 1)
		if eager.revoked != partitions || eager.stopped != members || eager.rounds != 1 {
			t.Errorf("eager: %+v; all give up everything, once", eager)
		}
		if cooperative.revoked != due || cooperative.stopped > due || cooperative.rounds != 2 {
			t.Errorf("cooperative: %+v; %d partitions are due, in two rebalances", cooperative, due)
		}
		if consumer.revoked != due || consumer.stopped > due {
			t.Errorf("KIP-848: %+v; %d partitions are due", consumer, due)
		}
	}
}

// classicPlan is a group that assigns among itself, and its members: those that joined earlier first.
type classicPlan struct {
	*testing.T
	machine     *Machine
	topics      *testTopics
	now         int64
	cooperative bool
	effects     coord.Effects
	members     []*classicPlanMember
	plan        *plan
}

type classicPlanMember struct {
	number int
	id     string
	owned  assign.Partitions
	answer any
	leads  *JoinAnswer // what the leader was told
	// calls is of a member that joins by itself: it is new, or has given something up. The others hear of it.
	calls bool
}

func planClassic(t *testing.T, members, partitions int, cooperative bool) *plan {
	t.Helper()
	topics := newTestTopics()
	topics.create("orders", partitions)
	g := &classicPlan{T: t, machine: New(testConfig(), topics.image), topics: topics, now: storyMillis, cooperative: cooperative, plan: &plan{}}
	for n := range members {
		g.members = append(g.members, &classicPlanMember{number: n, calls: true})
	}
	g.settle()
	g.plan = &plan{}
	g.members = append(g.members, &classicPlanMember{number: members, calls: true})
	g.settle()
	least := partitions / (members + 1)
	for _, member := range g.members {
		if got := member.owned.Count(); got < least || got > least+1 {
			t.Fatalf("%s has %d partitions of %d among %d", member.id, got, partitions, len(g.members))
		}
	}
	return g.plan
}

// settle has all members join and synchronize, again for as long as somebody gives something up for others (KIP-429).
func (g *classicPlan) settle() {
	for again := true; again; {
		g.plan.rounds++
		given := g.synchronize(g.join())
		again = false
		for _, member := range g.members {
			lost := member.owned.Minus(given[member.id]).Count()
			if !g.cooperative {
				continue // gave up everything before it joined
			}
			if lost > 0 {
				again, member.calls = true, true
				g.plan.stopped++
				g.plan.revoked += lost
			}
		}
		for _, member := range g.members {
			member.owned = given[member.id]
		}
	}
}

// ask has the machine take a request of a member, and hands out the answers that come.
func (g *classicPlan) ask(member *classicPlanMember, body any) {
	g.plan.step(&g.effects, func(effects *coord.Effects) {
		g.machine.Step(g.now, coord.Request{Token: uint64(member.number + 1), Body: body}, effects)
	})
	g.handOut()
}

func (g *classicPlan) handOut() {
	for _, answer := range g.effects.Answers {
		g.members[answer.Token-1].answer = answer.Body
	}
}

// join has everybody join, the newest first, and returns the leader.
func (g *classicPlan) join() (leader *classicPlanMember) {
	g.Helper()
	protocol := "range"
	if g.cooperative {
		protocol = "cooperative-sticky"
	}
	callers := slices.DeleteFunc(slices.Clone(g.members), func(member *classicPlanMember) bool { return !member.calls })
	called := slices.DeleteFunc(slices.Clone(g.members), func(member *classicPlanMember) bool { return member.calls })
	for _, member := range slices.Concat(callers, called) {
		member.calls = false
		metadata := kmsg.NewConsumerMemberMetadata()
		metadata.Version, metadata.Topics = 1, []string{"orders"}
		switch {
		case g.cooperative:
			for _, of := range member.owned {
				metadata.OwnedPartitions = append(metadata.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: "orders", Partitions: of.Partitions})
			}
		case len(member.owned) > 0:
			g.plan.stopped++
			g.plan.revoked += member.owned.Count()
			member.owned = nil
		}
		request := &Join{GroupID: "g", MemberID: member.id, NewMemberID: fmt.Sprintf("%036d", member.number), ClientID: "application", ClientHost: "/10.0.0.1",
			SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 300_000, ProtocolType: "consumer", Protocols: []Protocol{{Name: protocol, Metadata: metadata.AppendTo(nil)}}}
		g.ask(member, request)
		wire := kmsg.NewPtrJoinGroupRequest()
		wire.Version, wire.Group, wire.MemberID, wire.ProtocolType = 9, "g", member.id, "consumer"
		wire.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: protocol, Metadata: request.Protocols[0].Metadata}}
		g.plan.message(wire)
	}
	for g.members[0].answer == nil && g.machine.NextMillis() < math.MaxInt64 { // the first rebalance waits for more members
		g.now = g.machine.NextMillis()
		g.plan.step(&g.effects, func(effects *coord.Effects) { g.machine.Tick(g.now, effects) })
		g.handOut()
	}
	for _, member := range g.members {
		answer, ok := member.answer.(*JoinAnswer)
		if !ok || answer.Err != nil {
			g.Fatalf("%s joins: %+v", member.id, member.answer)
		}
		member.id, member.answer = answer.MemberID, nil
		wire := kmsg.NewPtrJoinGroupResponse()
		wire.Version, wire.Generation, wire.ProtocolType, wire.Protocol, wire.LeaderID, wire.MemberID = 9, answer.Generation, answer.ProtocolType, answer.Protocol, answer.LeaderID, answer.MemberID
		for _, joined := range answer.Members {
			wire.Members = append(wire.Members, kmsg.JoinGroupResponseMember{MemberID: joined.MemberID, ProtocolMetadata: joined.Metadata})
		}
		g.plan.message(wire)
		if answer.MemberID == answer.LeaderID {
			leader, member.leads = member, answer
		}
	}
	return leader
}

// assign is what the leader does: it divides evenly and moves as little as it can, and a cooperative one gives away nothing that somebody
// still owns.
func (g *classicPlan) assign(joined []JoinedMember) map[string]assign.Partitions {
	topic, _ := g.topics.image.Topic("orders")
	of := assign.Group{Topics: []assign.Topic{{ID: topic.ID, Partitions: int32(len(topic.Partitions))}}}
	owners := map[int32]string{}
	for _, member := range joined {
		metadata, err := readConsumerMetadata(member.Metadata)
		if err != nil {
			g.Fatal(err)
		}
		owned := metadata.owned(g.topics.image)
		of.Members = append(of.Members, assign.Member{ID: member.MemberID, Topics: []meta.TopicID{topic.ID}, Owned: owned})
		for _, partition := range owned.Of(topic.ID) {
			owners[partition] = member.MemberID
		}
	}
	given := map[string]assign.Partitions{}
	for n, target := range assign.Uniform.Assign(&of) {
		id := joined[n].MemberID
		given[id] = target.Filter(func(_ meta.TopicID, partition int32) bool { return owners[partition] == "" || owners[partition] == id })
	}
	return given
}

// synchronize has the leader assign and everybody ask for its part, the leader first.
func (g *classicPlan) synchronize(leader *classicPlanMember) map[string]assign.Partitions {
	g.Helper()
	given := g.assign(leader.leads.Members)
	generation := leader.leads.Generation
	for _, member := range g.members {
		request := &Sync{GroupID: "g", MemberID: member.id, Generation: generation}
		wire := kmsg.NewPtrSyncGroupRequest()
		wire.Version, wire.Group, wire.MemberID, wire.Generation = 5, "g", member.id, generation
		wire.ProtocolType, wire.Protocol = leader.leads.ProtocolType, leader.leads.Protocol
		if member == leader {
			for _, joined := range leader.leads.Members {
				assignment := kmsg.NewConsumerMemberAssignment()
				for _, of := range given[joined.MemberID] {
					assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: "orders", Partitions: of.Partitions})
				}
				data := assignment.AppendTo(nil)
				request.Assignments = append(request.Assignments, Assignment{MemberID: joined.MemberID, Assignment: data})
				wire.GroupAssignment = append(wire.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: joined.MemberID, MemberAssignment: data})
			}
		}
		g.ask(member, request)
		g.plan.message(wire)
	}
	for _, member := range g.members {
		answer, ok := member.answer.(*SyncAnswer)
		if !ok || answer.Err != nil {
			g.Fatalf("%s synchronizes: %+v", member.id, member.answer)
		}
		member.answer = nil
		wire := kmsg.NewPtrSyncGroupResponse()
		wire.Version, wire.ProtocolType, wire.Protocol, wire.MemberAssignment = 5, answer.ProtocolType, answer.Protocol, answer.Assignment
		g.plan.message(wire)
	}
	return given
}

// planConsumer is the same for a group whose partitions the coordinator assigns.
func planConsumer(t *testing.T, members, partitions int) *plan {
	t.Helper()
	g := newPlannedGroup(partitions)
	ids := make([]string, members)
	for n := range ids {
		ids[n] = fmt.Sprintf("member-%05d", n)
	}
	g.settle(ids)
	before := maps.Clone(g.told)
	g.pass(1_000)
	g.plan = plan{}
	g.plan.rounds = g.settle(append(ids, "member-one-more"))
	for _, id := range ids {
		if gone := before[id].Minus(g.told[id]).Count(); gone > 0 {
			g.plan.revoked += gone
			g.plan.stopped++
		}
	}
	least := partitions / (members + 1)
	if got := g.told["member-one-more"].Count(); got < least || got > least+1 {
		t.Errorf("the new member has %d partitions, want %d or one more", got, least)
	}
	return &g.plan
}
