package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"
)

func TestOfflineLogsLastUntilTheNextStartup(t *testing.T) {
	for name, c := range map[string]*cluster{"standalone": newCluster(t), "cluster": newReplicated(t, "ab")} {
		if !c.image.Clustered() {
			c.must(StartBroker{ID: 0})
		}
		c.must(RaiseLevel{Level: LevelRecovery})
		c.create(topic(t, "t", 6, 1))
		offline := func() (partitions []int32) {
			for _, p := range c.image.Partitions() {
				if c.image.Leaderless(p) {
					partitions = append(partitions, p.ID)
				}
			}
			return partitions
		}
		p := &c.topic("t").Partitions[1]
		b, _ := c.image.Broker(p.Leader)
		log, _ := p.Log(b.ID)
		report := ReportOfflineLogs{b.ID, b.Epoch, []LogID{{0xff, 0xff, 0xff}, log.ID, {}}}
		applyChecked(t, c, report)
		if got := offline(); !reflect.DeepEqual(got, []int32{1}) || c.image.OnOfflineDisk(p, b.ID+1) {
			t.Errorf("%s: offline partitions %v", name, got)
		}
		c.must(StartBroker{ID: b.ID, PreviousEpoch: b.Epoch})
		if got := offline(); got != nil {
			t.Errorf("%s: offline partitions after a restart: %v", name, got)
		}
		if _, _, _, err := Apply(c.image, c.image.Index+1, report); !errors.Is(err, ErrStaleBroker) {
			t.Errorf("%s: a report of the previous process: %v", name, err)
		}
	}
}

func TestOfflineLogsFixture(t *testing.T) {
	command := ReportOfflineLogs{Broker: 3, BrokerEpoch: 2, Logs: []LogID{{5}, {4}}}
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, StartBroker{ID: 3}, command)
	got := fmt.Sprintf("%x\n%x\n", AppendImage(nil, image), AppendCommand(nil, command))
	if want, err := os.ReadFile("testdata/offline-7.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}

func TestReplicaOnAnOfflineDiskDoesNotLead(t *testing.T) {
	scene := func(t *testing.T) partitionScene {
		s := newPartitionScene(t)
		s.must(RaiseLevel{Level: LevelRecovery})
		s.accepts(s.alter(0))
		return s
	}
	offline := func(s partitionScene, id int32) Command {
		log, _ := s.partition().Log(id)
		return ReportOfflineLogs{id, s.epoch(id), []LogID{log.ID}}
	}
	t.Run("the only in-sync replica fails", func(t *testing.T) {
		s := scene(t)
		applyChecked(t, s.cluster, offline(s, 0))
		s.expect(1, []int32{1}, []int32{0, 2})
	})
	t.Run("an eligible replica fails", func(t *testing.T) {
		s := scene(t)
		s.accepts(offline(s, 1), s.fence(2), s.fence(0))
		s.expect(NoLeader, nil, []int32{0, 1, 2})
		if s.image.AwaitsSurvey(s.partition()) {
			t.Error("an unclean election waits for a replica that cannot lead")
		}
		verdict := Verdict{Topic: s.topic("t").ID, PartitionEpoch: s.partition().PartitionEpoch, Broker: 1, BrokerEpoch: s.epoch(1)}
		s.rejects(ErrIneligibleReplica, s.elect(1, true), ApplySurvey{[]Verdict{verdict}})
		s.accepts(s.unfence(0))
		s.expect(0, []int32{0}, []int32{1, 2})
		s.rejects(ErrIneligibleReplica, s.alter(0, 1))
	})
}
