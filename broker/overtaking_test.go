package broker

import (
	"testing"

	"ringlog/internal/base/limits"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

func sequencedPart(t *testing.T, topic string, partition, sequence int32) *ProducePart {
	var b record.Builder
	b.Reset(record.BuilderOptions{Idempotent: true, ProducerID: 1, BaseSequence: sequence})
	b.Append(1, nil, []byte("value"))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return &ProducePart{TopicName: topic, Partition: partition, Records: batch}
}

func TestOvertakersAreWatchedPerTopic(t *testing.T) {
	for _, names := range [][]string{{"a", "b"}, {"", ""}} { // by name, and by unknown ids
		var o overtakers
		for _, name := range names {
			o.rejected(sequencedPart(t, name, 0, 0), 0)
		}
		for sequence := int32(1); sequence < 3; sequence++ {
			for _, name := range []string{"a", "b", "c"} {
				part := sequencedPart(t, "", 0, sequence)
				part.Topic = &Topic{Topic: &meta.Topic{Name: name}}
				if got, want := o.follows(part, 1), name != "c" || names[0] == ""; got != want {
					t.Errorf("after %q, sequence %d of %s: got %t, want %t", names, sequence, name, got, want)
				}
			}
		}
	}
}

func TestOvertakersSurviveOverflow(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.OvertakingBatches, 1)
	var o overtakers
	part := sequencedPart(t, "a", 0, 0)
	for part.Partition = 0; part.Partition <= overtakersMax; part.Partition++ {
		o.rejected(part, 0)
	}
	if len(o.next) > overtakersMax || !o.follows(sequencedPart(t, "a", 0, 1), 1) {
		t.Errorf("the first rejection is forgotten, or %d entries are too many", len(o.next))
	}
	if o.follows(sequencedPart(t, "a", 1, 1), overtakeMillis) {
		t.Error("batches stay suspect")
	}
}
