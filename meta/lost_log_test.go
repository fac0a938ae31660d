package meta

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

func TestReplaceLostLogFixture(t *testing.T) {
	command := ReplaceLostLog{Topic: TopicID{1}, Partition: 2, LeaderEpoch: 3, Broker: 4, BrokerEpoch: 5, Lost: LogID{6}, New: LogID{7}, LastEpoch: 800, NextOffset: 1e9, Unused: 9}
	frame, c := AppendCommand(nil, command), newCluster(t, 1)
	c.create(topic(t, "t", 2, 1))
	c.must(replaceFirstLog(c, c.topic("t").Partitions[0].Leader))
	var section encoder
	encodeReachedOffsets(&section, c.image)
	if want, err := os.ReadFile("testdata/lost-log-8.hex"); err != nil || fmt.Sprintf("%x\n%x\n", frame, section.dst) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x\n%x", err, frame, section.dst)
	}
	if decoded, err := DecodeCommand(frame); err != nil || decoded != Command(command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
}

func replaceFirstLog(c *cluster, broker int32) ReplaceLostLog {
	topic := c.topic("t")
	p := &topic.Partitions[0]
	log, _ := p.Log(broker)
	b, _ := c.image.Broker(broker)
	return ReplaceLostLog{Topic: topic.ID, LeaderEpoch: p.LeaderEpoch, Broker: broker, BrokerEpoch: b.Epoch, Lost: log.ID, New: LogID{9}, LastEpoch: 500, NextOffset: 2e9, Unused: 2e9 - 7}
}

func TestReplacedLostLogLeadsAndKeepsTheOldFiles(t *testing.T) {
	standalone := newCluster(t, 1)
	standalone.create(topic(t, "t", 1, 1))
	replicated := newPartitionScene(t).cluster
	leader := replicated.topic("t").Partitions[0].Leader
	if _, err := replicated.apply(replaceFirstLog(replicated, leader)); !errors.Is(err, ErrNotFinalized) {
		t.Errorf("before the finalization: %v", err)
	}
	replicated.must(RaiseLevel{Level: LevelMax})
	for _, c := range []*cluster{standalone, replicated} {
		command := replaceFirstLog(c, c.topic("t").Partitions[0].Leader)
		for name, spoil := range map[string]func(*ReplaceLostLog){
			"another leader epoch": func(r *ReplaceLostLog) { r.LeaderEpoch++ },
			"another process":      func(r *ReplaceLostLog) { r.BrokerEpoch++ },
			"another log":          func(r *ReplaceLostLog) { r.Lost[0]++ },
			"the same log":         func(r *ReplaceLostLog) { r.New = r.Lost },
			"no such partition":    func(r *ReplaceLostLog) { r.Partition = 7 },
		} {
			stale := command
			spoil(&stale)
			if _, err := c.apply(stale); err == nil {
				t.Fatalf("%s: accepted", name)
			}
		}
		c.must(command)
		p := &c.topic("t").Partitions[0]
		log, _ := p.Log(command.Broker)
		if log.ID != command.New || !log.Made || p.Leader != command.Broker || p.LeaderEpoch <= command.LastEpoch || len(p.ISR) != 1 || len(p.ELR) != 0 {
			t.Errorf("the partition is %+v", p)
		}
		if c.image.ListedLogs()[command.Lost] || !c.image.Finalized(FeatureLostLogs) {
			t.Errorf("the lost log is listed, or the level is %d", c.image.Level())
		}
		stored, err := DecodeImage(AppendImage(nil, c.image))
		if err != nil {
			t.Fatal(err)
		}
		if topic, _ := stored.Topic("t"); topic.Partitions[0].Reached != command.NextOffset || fmt.Sprint(topic.Partitions[0].Unused) != "[{7 1999999999}]" {
			t.Errorf("the snapshot has %+v", topic.Partitions[0])
		}
		for _, broker := range except(p.Replicas, command.Broker) {
			if r, _ := p.Review(broker); !r.Accepted {
				t.Errorf("broker %d would copy without a comparison: %+v", broker, p.Reviews)
			}
		}
	}
}
