package txn

import (
	"encoding/binary"
	"maps"
	"slices"
)

// A packed id keeps its history, because an upper bound makes an ordinary abort look like a lost marker. The history is
// encoded with serial numbers relative to the last transaction, so all ids of a job that writes to the same partitions
// share one copy.

// packedHistoryBytes is the approximate memory of a packedHistory, without its encoding.
const packedHistoryBytes = 96

// packedHistory is the history of one or more packed ids.
type packedHistory struct {
	// encoded is a sequence of uvarints: history.unknown, and then for each topic the length of its name, the name, the
	// number of partitions, and each partition's number and age. The age counts the transactions since its last one.
	encoded string
	// uniform says that the last transaction included all partitions. The upper bound is then exact for them.
	uniform bool
	users   int
}

// packedHistories holds the histories of an idleTable.
type packedHistories struct {
	byEncoding map[string]*packedHistory
	bytes      int64
}

// acquire returns the shared copy of a history, or nil if the id's last record tells as much.
func (t *packedHistories) acquire(h history) *packedHistory {
	if h.last == nil {
		return nil
	}
	encoded, uniform := binary.AppendUvarint(nil, uint64(uint32(h.unknown))), true
	for topic, numbers := range ByTopic(slices.SortedFunc(maps.Keys(h.last), comparePartitions)) {
		encoded = append(binary.AppendUvarint(encoded, uint64(len(topic))), topic...)
		encoded = binary.AppendUvarint(encoded, uint64(len(numbers)))
		for _, number := range numbers {
			age := h.through - h.last[Partition{topic, number}]
			encoded = binary.AppendUvarint(encoded, uint64(uint32(number)))
			encoded = binary.AppendUvarint(encoded, uint64(uint32(age)))
			uniform = uniform && age == 0
		}
	}
	packed := t.byEncoding[string(encoded)]
	if packed == nil {
		if t.byEncoding == nil {
			t.byEncoding = map[string]*packedHistory{}
		}
		packed = &packedHistory{encoded: string(encoded), uniform: uniform}
		t.byEncoding[packed.encoded] = packed
		t.bytes += packed.bytes()
	}
	packed.users++
	return packed
}

// release undoes acquire. packed may be nil.
func (t *packedHistories) release(packed *packedHistory) {
	if packed == nil {
		return
	}
	packed.users--
	if packed.users > 0 {
		return
	}
	delete(t.byEncoding, packed.encoded)
	t.bytes -= packed.bytes()
	if len(t.byEncoding) == 0 {
		t.byEncoding = nil // a Go map never shrinks
	}
}

func (p *packedHistory) bytes() int64 { return int64(packedHistoryBytes + len(p.encoded)) }

// unpack returns the history of an id whose last transaction has that serial number.
func (p *packedHistory) unpack(producer Producer, serial int32) history {
	rest := []byte(p.encoded)
	next := func() int32 {
		value, size := binary.Uvarint(rest)
		rest = rest[size:]
		return int32(value)
	}
	h := history{producer: producer, unknown: next(), through: serial}
	for len(rest) > 0 {
		length := next()
		topic := string(rest[:length])
		rest = rest[length:]
		for range next() {
			number := next()
			h.note(Partition{topic, number}, serial-next())
		}
	}
	return h
}
