package meta

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
)

func TestRestartLogsFixture(t *testing.T) {
	command := RestartLogs{Broker: 1, BrokerEpoch: 2, Logs: []LogID{{3}, {4}}, LogsEpochMax: 500, Unsynced: []TopicID{{6}}}
	frame := AppendCommand(nil, command)
	if want, err := os.ReadFile("testdata/restart-logs-8.hex"); err != nil || fmt.Sprintf("%x\n", frame) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x", err, frame)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
}

func (s partitionScene) restartLog(id int32) RestartLogs {
	log, _ := s.partition().Log(id)
	return RestartLogs{Broker: id, BrokerEpoch: s.epoch(id), Logs: []LogID{log.ID}, LogsEpochMax: 70}
}

func TestRestartedLogIsTreatedAsAfterACrash(t *testing.T) {
	s := newPartitionScene(t)
	s.rejects(ErrNotFinalized, s.restartLog(0))
	s.accepts(RaiseLevel{Level: LevelMax})
	stale := s.restartLog(0)
	stale.BrokerEpoch--
	s.rejects(ErrStaleBroker, stale)
	s.accepts(RestartLogs{Broker: 0, BrokerEpoch: s.epoch(0), Logs: []LogID{{9}}})
	s.expect(0, []int32{0, 1, 2}, nil)

	s.accepts(s.restartLog(0))
	s.expect(1, []int32{1, 2}, nil)
	rejoin := s.alter(0, 1, 2)
	s.accepts(s.restartLog(0))
	s.rejects(ErrStalePartition, rejoin)

	// The last in-sync replica leads again only after a comparison.
	s.accepts(s.fence(2), s.restartLog(1))
	s.expect(NoLeader, nil, []int32{1, 2})
	if p := s.partition(); !slices.Equal(p.Unverified, []int32{1}) || p.LeaderEpoch <= 70 {
		t.Errorf("partition %+v", *p)
	}
}

func TestRestartedSoleLogGetsANewEpoch(t *testing.T) {
	standalone, clustered := newCluster(t, 1), newReplicated(t, "a")
	for _, c := range []*cluster{standalone, clustered} {
		c.create(topic(t, "t", 2, 1))
		c.must(RaiseLevel{Level: LevelMax})
		s, other := partitionScene{c}, c.topic("t").Partitions[1]
		leader := s.partition().Leader
		s.accepts(s.restartLog(leader))
		if p := s.partition(); p.Leader != leader || p.LeaderEpoch != 71 || !reflect.DeepEqual(c.topic("t").Partitions[1], other) {
			t.Errorf("partitions %+v", c.topic("t").Partitions)
		}
	}
}
