package segment

import (
	"bytes"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"
)

func TestIndexPrefixContinuesToTheSameIndex(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 300 {
		timestamps := make([]int64, 60)
		for i := range timestamps {
			timestamps[i] = int64(i*(round%3)+random.IntN(1+round%20)) - 1
		}
		extend := func(x *Index, end int64) *Index {
			for at := x.NextOffset; at < end; at++ {
				x.Add(at, at+1, timestamps[at], 100, 250)
			}
			return x
		}
		var whole, want Index
		whole.Reset(0)
		want.Reset(0)
		cut := random.Int64N(60)
		got := extend(extend(&whole, 60).Prefix(cut), cut)
		gotOffsets, gotTimes := got.Encode()
		wantOffsets, wantTimes := extend(&want, cut).Encode()
		if !bytes.Equal(gotOffsets, wantOffsets) || !bytes.Equal(gotTimes, wantTimes) {
			t.Fatalf("round %d, cut at %d: %+v, want %+v", round, cut, got, want)
		}
	}
}

func TestCheckpointWithHighWatermark(t *testing.T) {
	want := &Checkpoint{Run: 2, Logs: []CheckpointLog{{LogID: [16]byte{1}, Durable: 9, HighWatermark: 7}, {LogID: [16]byte{2}, Durable: 3}}}
	file, err := os.ReadFile("testdata/replicated.checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeCheckpoint(file); err != nil || !reflect.DeepEqual(got, want) || !bytes.Equal(want.Encode(), file) {
		t.Fatalf("decoded %+v, %v", got, err)
	}
}

func TestCheckpointWithJournalingBit(t *testing.T) {
	want := &Checkpoint{Run: 2, From: 7, FromPosition: 8192, Flushed: 6, Journaling: true, Logs: []CheckpointLog{{LogID: [16]byte{1}, Durable: 9}}}
	file, err := os.ReadFile("testdata/journaling.checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeCheckpoint(file); err != nil || !reflect.DeepEqual(got, want) || !bytes.Equal(want.Encode(), file) {
		t.Fatalf("decoded %+v, %v", got, err)
	}
}
