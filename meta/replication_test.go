package meta

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// newReplicated returns a cluster with one broker for each letter, which is its rack.
func newReplicated(t testing.TB, racks string) *cluster {
	c := newCluster(t)
	for id, rack := range racks {
		c.must(JoinCluster{ID: int32(id), PeerAddress: "peer:1", Voters: 3})
		c.must(StartBroker{ID: int32(id), Rack: new(string(rack)), MinISR: 2, Native: "native:1", Endpoints: []Endpoint{{"A", "host", 1}}})
	}
	return c
}

func randomClusterCommand(r *rand.Rand, image *Image, topic *Topic) Command {
	p, b := &topic.Partitions[0], image.brokers[r.IntN(len(image.brokers))]
	log, _ := p.Log(b.ID)
	member, _ := image.Member(b.ID)
	var some []int32
	for _, id := range r.Perm(len(image.brokers))[:r.IntN(4)] {
		some = append(some, int32(id))
	}
	commands := []Command{
		FenceBroker{ID: b.ID, Epoch: b.Epoch, Stopped: r.IntN(2) == 0},
		UnfenceBroker{ID: b.ID, Epoch: b.Epoch},
		StartBroker{ID: b.ID, DirectoryID: member.DirectoryID, PreviousEpoch: b.Epoch, MinISR: 1 + r.Int32N(2)},
		JoinCluster{ID: b.ID, DirectoryID: [16]byte{byte(r.IntN(2))}, PeerAddress: "peer:2", KeepLastCopies: r.IntN(2) == 0},
		ReportLogs{b.ID, b.Epoch, []LogReport{{topic.ID, 0, log.ID, LogState(r.IntN(3))}}},
		ReassignPartitions{[]Reassignment{{topic.ID, 0, some}}},
		ElectLeaders{[]Election{{topic.ID, 0, b.ID, r.IntN(2) == 0}}},
		NominateVoters{some},
		ChangeMember{b.ID, member.Incarnation, MemberOp(r.IntN(2))},
	}
	leader, led := image.Broker(p.Leader)
	if !led || r.IntN(3) > 0 {
		return commands[r.IntN(len(commands))]
	}
	change := ISRChange{Topic: topic.ID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
	for n, id := range p.Replicas {
		if id == p.Leader || r.IntN(4) > 0 {
			change.ISR = append(change.ISR, ISRMember{id, image.brokers[id].Epoch, p.Logs[n].ID})
		}
	}
	return AlterPartitions{leader.ID, leader.Epoch, []ISRChange{change}}
}

// The model commits a record whenever the ISR allows it. Only logs that have them all may be eligible to lead.
func TestOnlyCompleteReplicasAreEligible(t *testing.T) {
	for seed := range uint64(12) {
		r, c := rand.New(rand.NewPCG(seed, 0)), newReplicated(t, "aaaa")
		c.create(topic(t, "t", 1, 3))
		committed, holds := 0, map[LogID]int{}
		for range 150 {
			old, command := c.topic("t").Partitions[0], randomClusterCommand(r, c.image, c.topic("t"))
			applyChecked(t, c, command)
			p := c.topic("t").Partitions[0]
			if alter, ok := command.(AlterPartitions); ok {
				for _, m := range alter.Changes[0].ISR {
					holds[m.LogID] = committed
				}
			}
			if p.UncleanEpoch != old.UncleanEpoch {
				log, _ := p.Log(p.Leader)
				holds[log.ID] = committed
			}
			join, joined := command.(JoinCluster)
			wiped := joined && !join.KeepLastCopies
			start, started := command.(StartBroker)
			sound := (p.Leader == NoLeader) == (len(p.ISR) == 0) && (wiped || old.lastCopy(NoLeader) || !p.lastCopy(NoLeader)) &&
				(p.LeaderEpoch > old.LeaderEpoch || p.Leader == old.Leader && !(started && start.ID == p.Leader))
			for n, id := range p.Replicas {
				inSync, log := slices.Contains(p.ISR, id), p.Logs[n].ID
				sound = sound && !c.image.Tombstoned(log) && (!inSync || c.image.Alive(id)) && (holds[log] == committed || !inSync && !slices.Contains(p.ELR, id))
				if inSync && len(p.ISR) >= int(p.MinISR) {
					holds[log]++
				}
			}
			if !sound {
				t.Fatalf("seed %d: %T%+[2]v turned\n%+v into\n%+v", seed, command, old, p)
			}
			if len(p.ISR) >= int(p.MinISR) {
				committed++
			}
		}
	}
}

// applyChecked applies a command, and checks immutability, the delta and both encodings.
func applyChecked(t *testing.T, c *cluster, command Command) {
	before, stored := c.image, AppendImage(nil, c.image)
	after, delta, _, _ := Apply(before, before.Index+1, command)
	if !bytes.Equal(stored, AppendImage(nil, before)) || !cmp.Equal(delta, Diff(before, after)) {
		t.Fatalf("%+v changed the previous image or has a wrong delta", command)
	}
	if decoded, err := DecodeCommand(AppendCommand(nil, command)); err != nil || !cmp.Equal(decoded, command) {
		t.Fatalf("%+v decodes as %+v: %v", command, decoded, err)
	}
	decoded, err := DecodeImage(AppendImage(nil, after))
	if err != nil || !decoded.topics[0].equal(after.topics[0]) || !slices.Equal(decoded.members, after.members) || !cmp.Equal(decoded.brokers, after.brokers) {
		t.Fatalf("the snapshot after %+v differs: %v", command, err)
	}
	c.image = after
}

func TestPlacementSpansRacks(t *testing.T) {
	const racks = "aabbcc"
	c := newReplicated(t, racks)
	c.create(topic(t, "t", 60, 3))
	for _, p := range c.image.Partitions() {
		if hasDuplicates([]int32{p.Replicas[0] / 2, p.Replicas[1] / 2, p.Replicas[2] / 2}) {
			t.Errorf("replicas %v share a rack", p.Replicas)
		}
	}
	for id := range int32(len(racks)) {
		if c.image.replicas[id] != 30 {
			t.Errorf("broker %d has %d replicas, want 30", id, c.image.replicas[id])
		}
	}
}

func TestClusterSnapshotFixture(t *testing.T) {
	c := newReplicated(t, "abcd")
	id := c.create(topic(t, "t", 1, 3))[0].ID
	c.must(ReassignPartitions{[]Reassignment{{id, 0, []int32{3, 1, 2}}}})
	for _, b := range c.image.brokers[1:3] {
		c.must(FenceBroker{ID: b.ID, Epoch: b.Epoch})
	}
	c.must(JoinCluster{ID: 1, DirectoryID: [16]byte{1}, PeerAddress: "peer:2"})
	want, err := os.ReadFile("testdata/snapshot-6.hex")
	if got := fmt.Sprintf("%x\n", AppendImage(nil, c.image)); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}
