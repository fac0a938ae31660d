package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

var first, second = partitionName{"t", 0}, partitionName{"t", 1}

func expectSentence(t *testing.T, got []string, want string) {
	t.Helper()
	if text := strings.Join(got, "\n"); !strings.Contains(text, want) || (want == "") != (text == "") {
		t.Errorf("got %q, want %q", text, want)
	}
}

func TestObstaclesToAPromotion(t *testing.T) {
	for want, spoil := range map[string]func(p *PartitionStatus, before, after sourceEnds){
		"":                            func(*PartitionStatus, sourceEnds, sourceEnds) {},
		"t-0 is diverged":             func(p *PartitionStatus, _, _ sourceEnds) { p.State = StateDiverged },
		"still written":               func(_ *PartitionStatus, before, _ sourceEnds) { before[first] = sourceEnd{9, 9} },
		"open transaction":            func(_ *PartitionStatus, _, after sourceEnds) { after[first] = sourceEnd{10, 4} },
		"more partitions":             func(_ *PartitionStatus, _, after sourceEnds) { after[second] = sourceEnd{} },
		"does not exist":              func(_ *PartitionStatus, _, after sourceEnds) { clear(after) },
		"ends at offset 9":            func(p *PartitionStatus, _, _ sourceEnds) { p.End = 9 },
		"ends at offset 11":           func(p *PartitionStatus, _, _ sourceEnds) { p.End, p.StableEnd = 11, 11 },
		"whose marker was not copied": func(p *PartitionStatus, _, _ sourceEnds) { p.StableEnd = 4 },
		"--accept-gaps":               func(p *PartitionStatus, _, _ sourceEnds) { p.LostRecords = 1 },
	} {
		p := PartitionStatus{Summary: Summary{State: StateMirroring}, End: 10, StableEnd: 10}
		before, after := sourceEnds{first: {10, 10}}, sourceEnds{first: {10, 10}}
		spoil(&p, before, after)
		expectSentence(t, obstacles(Status{Topics: []TopicStatus{{Name: "t", Partitions: []PartitionStatus{p}}}}, before, after, false), want)
	}
}

func TestWhatAPromotionMissed(t *testing.T) {
	for want, c := range map[string]struct {
		sealed meta.MirrorPartition
		now    sourceEnds
	}{
		"":                     {meta.MirrorPartition{End: 10}, sourceEnds{first: {10, 10}}},
		"offsets 10 to 11":     {meta.MirrorPartition{End: 10}, sourceEnds{first: {12, 12}}},
		"during the promotion": {meta.MirrorPartition{End: 12}, sourceEnds{first: {12, 12}}},
		"aborted":              {meta.MirrorPartition{End: 10, Aborted: 1}, sourceEnds{first: {10, 10}}},
		"does not match":       {meta.MirrorPartition{End: 10, Fault: meta.MirrorDiverged}, sourceEnds{first: {10, 10}}},
		"more partitions":      {meta.MirrorPartition{End: 10}, sourceEnds{first: {10, 10}, second: {}}},
	} {
		topic := &meta.Topic{Name: "t", Partitions: make([]meta.Partition, 1), Mirror: &meta.TopicMirror{Partitions: []meta.MirrorPartition{c.sealed}}}
		expectSentence(t, missed([]*meta.Topic{topic}, sourceEnds{first: {10, 10}}, c.now), want)
	}
}

func TestGroupOffsetsStopAtVerifiedEnds(t *testing.T) {
	topic := &meta.Topic{Name: "t", ID: meta.TopicID{1}}
	r := report{Partitions: map[string]map[int32]PartitionStatus{topic.ID.String(): {
		0: {Summary: Summary{State: StateMirroring}, End: 10}, 1: {Summary: Summary{State: StateDiverged}, End: 10},
	}}}
	got := capOffsets(map[partitionName]committedOffset{first: {offset: 12}, second: {offset: 3}}, nil, r.ends([]*meta.Topic{topic}))
	if len(got) != 1 || got[0].Partition != 0 || got[0].Offset != 10 {
		t.Errorf("%+v", got)
	}
}

func TestLagIsUnknownIfAnyPartIs(t *testing.T) {
	behind := Summary{State: StateMirroring, LagRecords: new(int64(100)), LagSeconds: new(3.0), GainPerSecond: 10}
	if s := summarize([]Summary{behind, behind, {State: StatePromoted}}); *s.LagRecords != 200 || *s.LagSeconds != 3 || *s.ETASeconds != 10 {
		t.Errorf("%+v", s)
	}
	if s := summarize([]Summary{{State: StateUnreachable, Detail: "why"}, behind}); s.LagRecords != nil || s.LagSeconds != nil || s.ETASeconds != nil || s.Detail != "why" {
		t.Errorf("%+v", s)
	}
}

func TestSyncedMeansThatAnEarlierEndIsCommitted(t *testing.T) {
	var p progress
	for second, step := range []struct{ sourceEnd, committed, synced int64 }{{0, 0, 0}, {50, 0, 0}, {80, 40, 0}, {90, 60, 1}, {90, 90, 4}} {
		if p.observe(time.Unix(int64(second), 0), 0, step.sourceEnd, step.committed, 0); p.syncedAt.Unix() != step.synced {
			t.Errorf("at second %d the copy was complete at %d, want %d", second, p.syncedAt.Unix(), step.synced)
		}
	}
}

func TestSettingsThatAreCopied(t *testing.T) {
	var described []kmsg.DescribeConfigsResponseResourceConfig
	for _, setting := range strings.Fields("cleanup.policy=compact retention.bytes=-1 flush.messages=99 segment.bytes=14 retention.ms=-1") {
		name, value, _ := strings.Cut(setting, "=")
		described = append(described, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value, Source: kmsg.ConfigSourceDynamicTopicConfig})
	}
	settings, skipped, err := settingsOf(described)
	if got := fmt.Sprint(settings, skipped, err); got != "map[cleanup.policy:compact retention.bytes:-1 retention.ms:-1 ringlog.retention.timestamp:record] [flush.messages segment.bytes] <nil>" {
		t.Error(got)
	}
	if _, _, err := settingsOf(described[:4]); err == nil {
		t.Error("a local default would stand in for retention.ms")
	}
}
