package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

func (r *rig) createTopic(name string, replicas ...int32) {
	topic := meta.NewTopic{Name: name, Replicas: [][]int32{replicas}}
	r.check(topic.Draw(rand.NewChaCha8([32]byte{byte(r.image.Index)}), 1))
	r.commit(meta.CreateTopics{Topics: []meta.NewTopic{topic}})
}

// recreateWithout replaces the rig's topic while one broker gets no images.
func (r *rig) recreateWithout(id int32) {
	r.hosts[id].isolated = true
	r.commit(meta.DeleteTopics{IDs: []meta.TopicID{r.topic().ID}})
	r.createTopic("t", 1, 2, 3)
}

func TestFollowerWithoutLogLagsOnlyBehindRecords(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.recreateWithout(3)
	if r.pass(3 * r.settings.LagMax); len(r.partition().ISR) != 3 {
		t.Fatalf("the ISR of an empty partition is %v", r.partition().ISR)
	}
	if r.produce(plain("a", "1")); !slices.Equal(r.partition().ISR, []int32{1, 2}) {
		t.Fatalf("acknowledged with the ISR %v", r.partition().ISR)
	}
	r.hosts[3].isolated = false
	r.expect("a=1")
}

func TestFollowerWaitsForTheLeadersLog(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.recreateWithout(1)
	r.pass(time.Second)
	if p := r.hosts[2].node.byKey[partitionKey{r.topic().ID, 0}]; p.follower != nil || p.timed {
		t.Errorf("the follower has cursor %+v; it is stepped at each tick: %t", p.follower, p.timed)
	}
	r.hosts[1].isolated = false
	r.pass(time.Second)
	r.produce(plain("a", "1"))
	r.expect("a=1")
}

func TestTickStepsABoundedShareInTurn(t *testing.T) {
	const waiting = 48_000
	n := NewNode(Options{Disk: func() DiskHealth { return DiskHealth{} }, LeaseValid: func() bool { return true }})
	for range waiting {
		(&partition{node: n}).later()
	}
	stepped := make(map[*partition]bool)
	for range timedShare {
		if n.tick(); len(n.dirty) > waiting/10 {
			t.Fatalf("one tick steps %d partitions", len(n.dirty))
		}
		for _, p := range n.dirty {
			stepped[p], p.dirty = true, false
			p.later()
		}
		n.dirty = nil
	}
	if len(stepped) != waiting {
		t.Errorf("%d of %d partitions were stepped", len(stepped), waiting)
	}
}

func TestElectorExaminesOnlyTroubledTopics(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	var troubled troubledTopics
	expect := func(want ...string) {
		t.Helper()
		var got []string
		for topic := range troubled.partitions(r.image) {
			got = append(got, topic.Name)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("examined %q, want %q", got, want)
		}
	}
	for i := range int32(6) {
		r.createTopic(fmt.Sprint("single-", i), i%3+1)
	}
	expect()
	r.fence(2)
	expect("single-1", "single-4")
	gone, _ := r.image.Topic("single-1")
	r.commit(meta.DeleteTopics{IDs: []meta.TopicID{gone.ID}})
	expect("single-4")
	r.commit(meta.UnfenceBroker{ID: 2, Epoch: r.epochOf(2)})
	expect()
}
