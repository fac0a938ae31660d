package cluster

import (
	"errors"
	"testing"

	"ringlog/cluster/peer"
	"ringlog/meta"
)

func TestEmptyDirectoryReplacesAMemberOnlyWhileAnotherCopyResponds(t *testing.T) {
	image := threeVoters(t)
	var commands []meta.Command
	for id := int32(1); id <= 3; id++ {
		commands = append(commands, meta.StartBroker{ID: id, MinISR: 3, DirectoryID: member(id).DirectoryID})
	}
	for _, command := range append(commands, meta.CreateTopics{Topics: []meta.NewTopic{{Name: "a", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, ReplicationFactor: 3}}}) {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	unchecked := see(2, "")
	unchecked.UncheckedLogs = true
	controller := peer.Identity{NodeID: 101}
	for name, c := range map[string]struct {
		self  peer.Identity
		seen  []sighting
		want  string
		final bool
	}{
		"one copy responds":      {controller, []sighting{see(2, "empty"), see(3, "")}, "", false},
		"this node has one":      {member(2), nil, "", false},
		"the copy is unchecked":  {controller, []sighting{unchecked}, "restored disk", false},
		"its own is unchecked":   {unchecked.Identity, nil, "restored disk", false},
		"another is checked":     {unchecked.Identity, []sighting{see(3, "")}, "", false},
		"the others are down":    {controller, []sighting{see(2, "empty")}, "do not respond", false},
		"no node has its disk":   {controller, []sighting{see(2, "empty"), see(3, "empty")}, "started without", true},
		"one has a retired disk": {controller, []sighting{see(2, "retired")}, "do not respond", false},
	} {
		err := view{c.self, image, c.seen}.checkOtherCopies(1)
		if expect(t, name, err, c.want); errors.Is(err, meta.ErrLastCopy) != c.final {
			t.Errorf("%s: final is not %t", name, c.final)
		}
	}

	if others, inSync := otherReplicas(image, 1); !inSync || len(others) != 2 {
		t.Errorf("the other replicas are %v, in sync: %t", others, inSync)
	}

	topic, _ := image.Topic("a")
	log, _ := topic.Partitions[0].Log(2)
	broker, _ := image.Broker(2)
	for _, command := range []meta.Command{meta.RaiseLevel{Level: meta.LevelMax}, meta.ReportOfflineLogs{Broker: 2, BrokerEpoch: broker.Epoch, Logs: []meta.LogID{log.ID}}} {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	expect(t, "the copy is on an offline disk", view{member(2), image, nil}.checkOtherCopies(1), "failed or restored disk")
	if _, inSync := otherReplicas(image, 1); inSync {
		t.Error("a replica on the offline disk of a running broker counts as compared")
	}
	if _, inSync := otherReplicas(image, 4); !inSync {
		t.Error("a broker waits for partitions that it does not host")
	}
}
