package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
)

func TestGapsAreRecordedByTheLeaderAndBounded(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	r.reviewed()
	record := func(start int64, gaps ...Gap) error {
		return r.try(RecordGaps{Topic: r.image.topics[0].ID, Start: start, Gaps: gaps})
	}
	if err := errors.Join(record(0, Gap{5, 6, 100, 1}, Gap{9, 12, 100, 1}), record(0, Gap{4, 7, 100, 1})); err != nil {
		t.Fatal(err)
	}
	if err := record(0, Gap{20, 21, 99, 1}); !errors.Is(err, ErrStalePartition) {
		t.Errorf("a former leader: %v", err)
	}
	stored, err := DecodeImage(AppendImage(nil, r.image))
	if err != nil {
		t.Fatal(err)
	}
	if got := stored.topics[0].Partitions[0].Gaps; !slices.Equal(got, []Gap{{9, 12, 100, 1}, {4, 7, 100, 1}}) {
		t.Errorf("the snapshot has %v", got)
	}
	r.image.topics[0].Partitions[0].Gaps = slices.Repeat([]Gap{{4, 7, 100, 1}}, gapsMax)
	if err := record(6, Gap{20, 21, 100, 1}); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("one gap too many: %v", err)
	}
	if err := record(7, Gap{20, 21, 100, 1}); err != nil || len(r.image.topics[0].Partitions[0].Gaps) != 1 {
		t.Errorf("after a trim: %v", err)
	}
}

func TestGapMarkersAreReplacedAndBounded(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	r.reviewed()
	record := func(start, from, to int64, markers ...GapMarker) error {
		return r.try(RecordGaps{r.image.topics[0].ID, 0, start, []Gap{{from, to, 100, 1}}, markers, nil})
	}
	if err := errors.Join(record(0, 4, 9, GapMarker{Offset: 4, Commit: true}, GapMarker{Offset: 6}), record(0, 6, 9, GapMarker{Offset: 7})); err != nil {
		t.Fatal(err)
	}
	stored, err := DecodeImage(AppendImage(nil, r.image))
	if err != nil {
		t.Fatal(err)
	}
	if got := stored.topics[0].Partitions[0].GapMarkers; !slices.Equal(got, []GapMarker{{Offset: 4, Commit: true}, {Offset: 7}}) {
		t.Errorf("the snapshot has %v", got)
	}
	many := slices.Repeat([]GapMarker{{Offset: 20}}, gapsMax-1)
	if err := record(4, 20, 21, many...); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("one marker too many: %v", err)
	}
	if err := record(5, 20, 21, many...); err != nil {
		t.Errorf("after a trim: %v", err)
	}
}

func TestGapsFormat(t *testing.T) {
	command := RecordGaps{TopicID{1}, 2, 3, []Gap{{300, 400, 5, 6}}, []GapMarker{{301, true, 7, 8, 9, 10}}, nil}
	var section encoder
	encodeGaps(&section, &Image{topics: []*Topic{{Partitions: []Partition{{}, {Gaps: command.Gaps, GapMarkers: command.Markers}}}}})
	expectGapsFormat(t, "testdata/gaps-8.hex", command, section.dst)
}

func expectGapsFormat(t *testing.T, fixture string, command RecordGaps, section []byte) {
	frame := AppendCommand(nil, command)
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
	got := fmt.Sprintf("%x\n%x\n", frame, section)
	if want, err := os.ReadFile(fixture); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}

func TestGapTransactionsAreKeptAndBounded(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	r.reviewed()
	record := func(start, last int64, count int) error {
		return r.try(RecordGaps{Topic: r.image.topics[0].ID, Start: start, Gaps: []Gap{{8, 9, 100, 1}}, Transactions: slices.Repeat([]GapTransaction{{Last: last}}, count)})
	}
	if err := errors.Join(record(0, 4, 1), record(0, 0, 0)); err != nil {
		t.Fatal(err)
	}
	if stored, err := DecodeImage(AppendImage(nil, r.image)); err != nil || !slices.Equal(stored.topics[0].Partitions[0].GapTransactions, []GapTransaction{{Last: 4}}) {
		t.Errorf("the snapshot lacks the transaction: %v", err)
	}
	if full, trimmed := record(4, 7, gapsMax), record(5, 7, gapsMax); !errors.Is(full, ErrInvalidRequest) || trimmed != nil {
		t.Errorf("one too many: %v; after a trim: %v", full, trimmed)
	}
}

func TestGapTransactionsFormat(t *testing.T) {
	command := RecordGaps{TopicID{1}, 2, 3, []Gap{{300, 400, 5, 6}}, []GapMarker{{Offset: 301}}, []GapTransaction{{7, 8, 9, 400, 5, true}}}
	var section encoder
	encodeGapTransactions(&section, &Image{topics: []*Topic{{Partitions: []Partition{{}, {GapTransactions: command.Transactions}}}}})
	expectGapsFormat(t, "testdata/gap-transactions-8.hex", command, section.dst)
}
