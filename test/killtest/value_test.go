package killtest

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/history"
)

const idBytes = 8

// valueBytesMax keeps batches of several records below a topic's limit.
const valueBytesMax = 2048

// valueOf returns the bytes of a record: its ID, then filler that follows from
// the topic and the ID, so that any change is seen.
func valueOf(topic string, id history.ID) []byte {
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(topic))), uint64(id)))
	value := make([]byte, idBytes+random.IntN(valueBytesMax-idBytes))
	binary.BigEndian.PutUint64(value, uint64(id))
	var letters uint64
	for i := idBytes; i < len(value); i++ {
		// Letters of sixteen kinds, so that codecs have something to do.
		if letters == 0 {
			letters = random.Uint64()
		}
		value[i] = 'a' + byte(letters&15)
		letters >>= 4
	}
	return value
}

// idOf returns the ID in a value, or -1 if the value is not what was sent to the topic under that ID.
func idOf(topic string, value []byte) history.ID {
	if len(value) < idBytes {
		return -1
	}
	id := history.ID(binary.BigEndian.Uint64(value))
	if !bytes.Equal(value, valueOf(topic, id)) {
		return -1
	}
	return id
}

func TestChangedRecordsAreCorrupt(t *testing.T) {
	for name, change := range map[string]func(value, tombstone *kgo.Record) *kgo.Record{
		"other bytes":        func(r, _ *kgo.Record) *kgo.Record { r.Value[len(r.Value)-1] ^= 1; return r },
		"another topic":      func(r, _ *kgo.Record) *kgo.Record { r.Value = valueOf("other", 0); return r },
		"another key":        func(r, _ *kgo.Record) *kgo.Record { r.Key = []byte("b"); return r },
		"a tombstone's key":  func(_, r *kgo.Record) *kgo.Record { r.Key = []byte("b"); return r },
		"a tombstone filled": func(_, r *kgo.Record) *kgo.Record { r.Value = valueOf(r.Topic, 1); return r },
	} {
		s := compacted()
		s.history = history.New()
		_, value := s.newKeyedRecord("p", 0, history.Key{Name: "a"})
		_, tombstone := s.newKeyedRecord("p", 0, history.Key{Name: "a", Tombstone: true})
		if s.identify(value).ID != 0 || s.identify(tombstone).ID != 1 {
			t.Fatal("an unchanged record is not recognized")
		}
		if id := s.identify(change(value, tombstone)).ID; id >= 0 {
			t.Errorf("%s: taken for record %d", name, id)
		}
	}
}
