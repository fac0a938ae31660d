package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
)

// revisedCluster has the brokers 1 and 2 and records its revisions.
func revisedCluster(t *testing.T) *Image {
	return applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, JoinCluster{ID: 1, PeerAddress: "a:1"}, JoinCluster{ID: 2, PeerAddress: "b:1"},
		StartBroker{ID: 1}, StartBroker{ID: 2}, RaiseLevel{Level: 3})
}

// revise restarts broker 1 and makes count changes that depend on tag.
func revise(t *testing.T, image *Image, tag string, count int) *Image {
	b, _ := image.Broker(1)
	image = applyAll(t, image, StartBroker{ID: 1, PreviousEpoch: b.Epoch})
	for n := range count {
		image = applyAll(t, image, AlterAccess{Quotas: []Quota{{QuotaEntity{User: tag}, "producer_byte_rate", float64(n + 1)}}})
	}
	return image
}

func TestRevisionsTellAForkFromAnEarlierState(t *testing.T) {
	base, counts := revise(t, revisedCluster(t), "base", 3), []int{0, 1, 2, recentRevisionsMax + 1, 3 * recentRevisionsMax}
	for _, own := range counts {
		node := revise(t, base, "node", own)
		for _, others := range counts {
			if quorum := revise(t, base, "quorum", others); quorum.LacksChangesOf(node) != (own > 0) {
				t.Errorf("%d changes on the node and %d on a restored quorum: a loss is reported: %t", own, others, own == 0)
			}
			if later := revise(t, node, "quorum", others); later.LacksChangesOf(node) || later.Excludes(node.Revision()) {
				t.Errorf("a node that is %d changes behind counts as newer", others)
			}
		}
	}
	if node := revise(t, base, "node", 2); !base.Excludes(node.Revision()) || !revise(t, base, "quorum", 5).Excludes(node.Revision()) {
		t.Error("a revision of another history is not excluded")
	}
	for range 2 * (recentRevisionsMax + restartRevisionsMax) {
		base = revise(t, base, "base", 1)
	}
	if len(base.revisions) != recentRevisionsMax+restartRevisionsMax {
		t.Errorf("%d revisions are retained", len(base.revisions))
	}
}

func TestWhichCommandsAreRevisions(t *testing.T) {
	orders := topic(t, "orders", 1, 2)
	image := applyAll(t, revisedCluster(t), CreateTopics{Topics: []NewTopic{orders}}, AlterAccess{DecoyKey: "k"})
	b, _ := image.Broker(2)
	for revises, commands := range map[bool][]Command{
		true: {CreateTopics{Topics: []NewTopic{topic(t, "later", 1, 1)}}, DeleteTopics{IDs: []TopicID{orders.ID}}, AlterAccess{},
			CreatePartitions{Topics: []MorePartitions{{Topic: orders.ID, Count: 2, LogIDs: []LogID{{9}}}}}, configureBroker(EveryBroker, "log.retention.ms", "1"),
			ChangeRemoteLog{Log: RemoteLog{Topic: orders.ID, Version: 1}}, GrowReplicas{}},
		false: {DeleteTopics{}, CreateTopics{Topics: []NewTopic{orders}}, AlterAccess{Bootstrap: true}, FenceBroker{ID: 2, Epoch: b.Epoch}, SkipProducerIDs{Count: 1}, RaiseLevel{Level: 3}},
	} {
		for _, command := range commands {
			if image.LacksChangesOf(applyAll(t, image, command)) != revises {
				t.Errorf("%T%+[1]v is a revision: %t", command, !revises)
			}
		}
	}
	unfinalized := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, JoinCluster{ID: 1, PeerAddress: "a:1"}, RaiseLevel{Level: 2}, AlterAccess{})
	if hasRevisions(unfinalized) || !hasRevisions(applyAll(t, unfinalized, RaiseLevel{Level: 3})) {
		t.Error("revisions do not begin with the finalization")
	}
}

func adoption() AdoptLogs {
	return AdoptLogs{NewTopic{Name: "found", ID: TopicID{1}, LogIDs: []LogID{{1}, {2}}, Replicas: [][]int32{{2, 1}, {1, 2}}, Configs: map[string]string{"retention.ms": "-1"}}, []int32{7, -1}}
}

func TestAdoptedLogLeadsAlone(t *testing.T) {
	image := applyAll(t, revisedCluster(t), adoption())
	found, _ := image.Topic("found")
	if p := found.Partitions[0]; p.Leader != 2 || p.LeaderEpoch != 8 || !slices.Equal(p.ISR, []int32{2}) || p.Logs[0] != (ReplicaLog{ID: LogID{1}, Made: true}) || p.Logs[1].Made {
		t.Errorf("the adopted partition is %+v", p)
	}
	if p := found.Partitions[1]; len(p.ISR) != 2 || p.Logs[0].Made {
		t.Errorf("the empty partition is %+v", p)
	}
	again := adoption()
	again.Topic.Name, again.Topic.ID = "again", TopicID{2}
	b, _ := image.Broker(2)
	for name, c := range map[string]struct {
		image *Image
		want  error
	}{
		"listed":        {image, ErrInvalidRequest},
		"being deleted": {applyAll(t, image, DeleteTopics{IDs: []TopicID{found.ID}}), ErrInvalidRequest},
		"broker down":   {applyAll(t, revisedCluster(t), FenceBroker{ID: 2, Epoch: b.Epoch}), ErrIneligibleReplica},
		"name taken":    {applyAll(t, revisedCluster(t), CreateTopics{Topics: []NewTopic{topic(t, "again", 1, 1)}}), ErrTopicExists},
	} {
		if _, _, _, err := Apply(c.image, c.image.Index+1, again); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestRevisionFixture(t *testing.T) {
	image := applyAll(t, revisedCluster(t), adoption())
	var section encoder
	encodeRevisions(&section, image)
	frame := AppendCommand(nil, adoption())
	got := fmt.Sprintf("%x\n%x\n", section.dst, frame)
	if want, err := os.ReadFile("testdata/revisions-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, adoption()) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
	if decoded, err := DecodeImage(AppendImage(nil, image)); err != nil || !slices.Equal(decoded.revisions, image.revisions) {
		t.Errorf("the revisions are read differently: %v", err)
	}
}
