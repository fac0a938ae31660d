package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
)

// restarted is a cluster whose three brokers have restarted: partition 0 has replicas 1, 2, 3, and partition 1 has 1.
type restarted struct {
	*testing.T
	image *Image
}

var restartedTopic = TopicID{9}

func newRestarted(t *testing.T, level FeatureLevel, logsEpochMax int32) *restarted {
	r := &restarted{t, applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, RaiseLevel{Level: level})}
	for id := int32(1); id <= 3; id++ {
		r.image = applyAll(t, r.image, JoinCluster{ID: id, DirectoryID: [16]byte{byte(id)}, PeerAddress: "peer"})
		r.register(id, -1)
	}
	for i, replicas := range [][]int32{{1, 2, 3}, {1}} {
		topic := NewTopic{Name: fmt.Sprint("t", i), ID: TopicID{9, byte(i)}, LogIDs: []LogID{{1, byte(i)}}, Replicas: [][]int32{replicas}}
		r.image = applyAll(t, r.image, CreateTopics{Topics: []NewTopic{topic}})
	}
	for id := int32(1); id <= 3; id++ {
		r.image = applyAll(t, r.image, FenceBroker{ID: id, Epoch: r.epoch(id)})
	}
	for id := int32(1); id <= 3; id++ {
		r.register(id, logsEpochMax)
	}
	return r
}

func (r *restarted) epoch(id int32) int64 {
	if b, ok := r.image.Broker(id); ok {
		return b.Epoch
	}
	return 0
}

func (r *restarted) register(id, logsEpochMax int32) {
	r.image = applyAll(r.T, r.image, StartBroker{ID: id, DirectoryID: [16]byte{byte(id)}, MinISR: 2, PreviousEpoch: r.epoch(id), LogsEpochMax: logsEpochMax})
}

func (r *restarted) partition(topic int) *Partition { return &r.image.topics[topic].Partitions[0] }

func (r *restarted) verdict(op VerdictOp, broker int32) Verdict {
	return Verdict{Topic: restartedTopic, PartitionEpoch: r.partition(0).PartitionEpoch, Op: op, Broker: broker, BrokerEpoch: r.epoch(broker)}
}

// try applies a command with one item and returns the item's error.
func (r *restarted) try(command Command) error {
	image, _, result, err := Apply(r.image, r.image.Index+1, command)
	if r.image = image; err != nil {
		return err
	}
	return result.(Applied).Errors[0]
}

func TestRestartedReplicaLeadsAtOnceOnlyAtTheInitialLevel(t *testing.T) {
	if p := newRestarted(t, LevelInitial, 50).partition(0); p.Leader != 2 || p.LeaderEpoch > 5 || p.Unverified != nil {
		t.Errorf("at level 1: %+v", *p)
	}
	r := newRestarted(t, LevelRecovery, 50)
	if p := r.partition(0); p.Leader != NoLeader || !r.image.AwaitsSurvey(p) || !slices.Equal(p.Unverified, []int32{2, 3}) {
		t.Errorf("at level 2: %+v", *p)
	}
	if p := r.partition(1); p.Leader != 1 || p.LeaderEpoch != 51 {
		t.Errorf("a single replica must lead at once, above the epochs in its logs: %+v", *p)
	}
}

func TestOutdatedVerdictIsRejected(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*restarted, *Verdict)
		want   error
	}{
		"the partition changed":    {func(_ *restarted, v *Verdict) { v.PartitionEpoch-- }, ErrStalePartition},
		"the broker restarted":     {func(r *restarted, _ *Verdict) { r.register(1, -1) }, ErrStaleBroker},
		"the broker is fenced":     {func(r *restarted, _ *Verdict) { r.image = applyAll(t, r.image, FenceBroker{ID: 1, Epoch: r.epoch(1)}) }, ErrIneligibleReplica},
		"no leader is to withdraw": {func(_ *restarted, v *Verdict) { v.Op = VerdictWithdraw }, ErrStalePartition},
	} {
		r := newRestarted(t, LevelRecovery, -1)
		v := r.verdict(VerdictElect, 1)
		if c.change(r, &v); !errors.Is(r.try(ApplySurvey{[]Verdict{v}}), c.want) || r.partition(0).Leader != NoLeader {
			t.Errorf("%s: %+v", name, *r.partition(0))
		}
	}
}

// disputed elects broker 1 without broker 3, which then disputes offsets 4 to 6 of an epoch that the metadata lacks.
func (r *restarted) disputed() (ApplySurvey, ReportDisputes) {
	v := r.verdict(VerdictElect, 1)
	v.LeaderEpoch, v.Stale, v.Uncompared = 100, []int32{2}, []int32{3}
	survey := ApplySurvey{[]Verdict{v}}
	report := ReportDisputes{r.epoch(3), []DisputeReport{{restartedTopic, 0, 100, Dispute{Broker: 3, From: 4, To: 7, LastEpoch: 200}}}}
	if err := errors.Join(r.try(survey), r.try(report)); err != nil {
		r.Fatal(err)
	}
	return survey, report
}

func TestUncleanElectionOverrulesDisputes(t *testing.T) {
	r := newRestarted(t, LevelRecovery, -1)
	_, report := r.disputed()
	if p := r.partition(0); !p.Disputed() || !slices.Equal(p.ELR, []int32{3}) {
		t.Fatalf("%+v", *p)
	}
	unclean := ElectLeaders{[]Election{{Topic: restartedTopic, Leader: 1, Unclean: true}}}
	if err, p := r.try(unclean), r.partition(0); err != nil || p.Leader != 1 || p.UncleanEpoch != 201 || p.LeaderEpoch != 201 || p.Disputes != nil || p.Uncompared != nil {
		t.Fatalf("%+v: %v", *p, err)
	}
	if late, again := r.try(report), r.try(unclean); !errors.Is(late, ErrStalePartition) || !errors.Is(again, ErrElectionNotNeeded) {
		t.Errorf("a late report: %v; a second election: %v", late, again)
	}
}

func TestSurveyStateFixture(t *testing.T) {
	r := newRestarted(t, LevelRecovery, -1)
	survey, report := r.disputed()
	skip := SkipProducerIDs{Count: 77}
	if r.image = applyAll(t, r.image, skip); r.image.NextProducerID() != 77 {
		t.Errorf("the next producer id is %d", r.image.NextProducerID())
	}
	snapshot := AppendImage(nil, r.image)
	got := fmt.Sprintf("%x\n", snapshot)
	for _, command := range []Command{RaiseLevel{LevelRecovery, [16]byte{5}}, survey, report, skip} {
		frame := AppendCommand(nil, command)
		if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
			t.Errorf("%+v is read as %+v: %v", command, decoded, err)
		}
		got += fmt.Sprintf("%x\n", frame)
	}
	if decoded, err := DecodeImage(snapshot); err != nil || !decoded.topics[0].equal(r.image.topics[0]) {
		t.Errorf("the snapshot is read differently: %v", err)
	}
	if want, err := os.ReadFile("testdata/survey-7.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}
