package replication

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
)

func sampleFrame() (*Frame, []byte) {
	batch := plain("a", "1")
	f := &Frame{lane: laneCatchUp, ticket: 9, grants: [laneCount]int64{1, 2, 3}, payload: [][]byte{batch}, entries: []entry{
		{kind: kindOpen, cursor: 1, epoch: -1, identity: identity{partitionKey{[16]byte{1}, 2}, [16]byte{3}, 4, 5}},
		{kind: kindOpenCompared, cursor: 3, sample: fingerprint{1 << 32, 7}, positions: positions{start: 8, end: 300}, identity: identity{partitionKey{[16]byte{6}, 7}, [16]byte{8}, 9, 10}},
		{kind: kindDiffers, cursor: 3},
		{kind: kindLacks, cursor: 3, positions: positions{start: 200}},
		{kind: kindProgress, cursor: 4, positions: positions{start: 1, end: 3, cleaned: 2}},
		{kind: kindUnwritable, cursor: 4, positions: positions{end: 3}},
		{kind: kindClose, cursor: 4},
		{kind: kindDiverged, cursor: 5, epoch: 6, positions: positions{end: 7}},
		{kind: kindUpdate, cursor: 2, bytes: int64(len(batch)), age: time.Hour, positions: positions{1, 4, 3, 2}},
	}}
	var encoded bytes.Buffer
	_, _ = f.WriteTo(&encoded)
	return f, encoded.Bytes()
}

func TestFrameRoundTrip(t *testing.T) {
	want, encoded := sampleFrame()
	got, err := ReadFrame(bytes.NewReader(encoded))
	if err != nil || got.lane != want.lane || got.ticket != want.ticket || got.grants != want.grants ||
		!slices.Equal(got.entries, want.entries) || !bytes.Equal(got.received, want.payload[0]) {
		t.Fatalf("decoded %+v, %v", got, err)
	}
}

// The fixture has every kind of entry. Brokers of different releases exchange them.
func TestWireFormatIsUnchanged(t *testing.T) {
	_, encoded := sampleFrame()
	if want, err := os.ReadFile("testdata/frame-1.hex"); err != nil || hex.EncodeToString(encoded) != strings.TrimSpace(string(want)) {
		t.Errorf("the wire format changed (%v):\n%x", err, encoded)
	}
}

func TestLevel3FieldsOfEntriesAreUnchanged(t *testing.T) {
	for name, e := range map[string]entry{
		"lacks-1.hex":    {kind: kindLacks, cursor: 3, epoch: 300, positions: positions{start: 200}},
		"diverged-1.hex": {kind: kindDiverged, cursor: 5, epoch: 6, positions: positions{start: 200, end: 7}},
	} {
		want := Frame{entries: []entry{e}}
		var encoded bytes.Buffer
		_, _ = want.WriteTo(&encoded)
		fixture, _ := os.ReadFile("testdata/" + name)
		if hex.EncodeToString(encoded.Bytes()) != strings.TrimSpace(string(fixture)) {
			t.Fatalf("the wire format of %s changed:\n%x", name, encoded.Bytes())
		}
		if got, err := ReadFrame(&encoded); err != nil || !slices.Equal(got.entries, want.entries) {
			t.Errorf("%s: decoded %+v, %v", name, got, err)
		}
	}
}

func TestLogSummaryFormatIsUnchanged(t *testing.T) {
	got, err := json.Marshal([]LogSummary{{}, {
		Broker: 1, BrokerEpoch: 2, Failed: true, Epochs: engine.Epochs{{Epoch: 3, Start: 4}}, Start: 5, HighWatermark: 6, End: 7,
		KnownEpoch: 8, Led: 9, Unreadable: 10, Peers: []int32{11}, Insists: true, EpochUnconfirmed: true,
	}})
	if fixture, _ := os.ReadFile("testdata/summaries-1.json"); err != nil || !bytes.Equal(got, bytes.TrimSpace(fixture)) {
		t.Errorf("the format changed (%v):\n%s", err, got)
	}
}

func TestEveryBitFlipAndTruncationIsRejected(t *testing.T) {
	_, encoded := sampleFrame()
	for bit := range 8 * len(encoded) {
		flipped := slices.Clone(encoded)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, damaged := range [][]byte{flipped, encoded[:bit/8]} {
			if _, err := ReadFrame(bytes.NewReader(damaged)); err == nil {
				t.Fatalf("accepted %d bytes, damaged at bit %d", len(damaged), bit)
			}
		}
	}
}

func FuzzFrameBody(f *testing.F) {
	sample, _ := sampleFrame()
	f.Add(sample.encoded[headerBytes:])
	f.Fuzz(func(t *testing.T, body []byte) {
		frame := &Frame{encoded: slices.Clone(body)}
		if frame.decodeBody() != nil {
			return
		}
		_, _ = frame.WriteTo(new(bytes.Buffer))
		again := &Frame{encoded: frame.encoded[headerBytes:]}
		if err := again.decodeBody(); err != nil || !slices.Equal(again.entries, frame.entries) {
			t.Fatalf("%+v became %+v, %v", frame.entries, again.entries, err)
		}
	})
}
