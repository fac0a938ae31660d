package salvageadmin

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"ringlog/record"
)

// originHeader is added to each replayed record. Its value is TOPIC_ID:PARTITION:LEADER_EPOCH:OFFSET.
const originHeader = "ringlog.salvage"

// identity names a record of one partition, either by leader epoch and offset, or by producer and sequence number.
// The checksum tells records apart if a restored disk has repeated those numbers.
type identity struct {
	producer int64 // record.NoProducerID: epoch and number are the leader epoch and the offset
	epoch    int32
	number   int64
	checksum uint32
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum covers what a replay preserves in any topic: the key, the value and the headers other than originHeader.
func checksum(r *record.Record) (sum uint32) {
	var length [4]byte
	add := func(field []byte) {
		if binary.BigEndian.PutUint32(length[:], uint32(len(field))); field == nil {
			length[0] = 0xff
		}
		sum = crc32.Update(crc32.Update(sum, castagnoli, length[:]), castagnoli, field)
	}
	add(r.Key)
	add(r.Value)
	headers := r.Headers()
	for h, ok := headers.Next(); ok; h, ok = headers.Next() {
		if string(h.Key) != originHeader {
			add(h.Key)
			add(h.Value)
		}
	}
	return sum
}

func byPosition(batch record.Batch, r *record.Record, sum uint32) identity {
	return identity{record.NoProducerID, batch.LeaderEpoch(), r.Offset, sum}
}

// bySequence also matches the copy that an idempotent producer sent to the next leader. It does not apply to
// transactions, because that copy may have been aborted.
func bySequence(batch record.Batch, r *record.Record, sum uint32) (_ identity, ok bool) {
	if !batch.LogAppendTime() {
		sum ^= uint32(r.Timestamp) << 1
	}
	return identity{batch.ProducerID(), int32(batch.ProducerEpoch()), int64(batch.BaseSequence()) + int64(r.OffsetDelta), sum}, batch.HasProducerID() && !batch.Transactional()
}

// originPrefix begins the originHeader of the records from an entry's partition.
func originPrefix(e Entry) string { return fmt.Sprintf("%s:%d:", e.TopicID, e.Partition) }

// byOrigin returns the position from which a record was replayed, if its originHeader has the prefix.
func byOrigin(prefix string, r *record.Record, sum uint32) (_ identity, ok bool) {
	headers := r.Headers()
	for h, more := headers.Next(); more; h, more = headers.Next() {
		if string(h.Key) != originHeader {
			continue
		}
		position, matches := strings.CutPrefix(string(h.Value), prefix)
		epochText, offsetText, _ := strings.Cut(position, ":")
		epoch, epochErr := strconv.ParseInt(epochText, 10, 32)
		offset, offsetErr := strconv.ParseInt(offsetText, 10, 64)
		return identity{record.NoProducerID, int32(epoch), offset, sum}, matches && epochErr == nil && offsetErr == nil
	}
	return identity{}, false
}

// blockRecords is how many consecutive numbers share a map entry, so that a set takes under 10 bytes per record.
const blockRecords = 32

// recordSet is a set of identities. A slot holds a checksum with the lowest bit set, or 0.
type recordSet map[block]*[blockRecords]uint32

type block struct {
	producer, index int64
	epoch           int32
	variant         int32 // counts the different records that have one number
}

// find returns the slot of an identity, or the free slot where it belongs.
func (s recordSet) find(id identity) (at block, slot uint64, found bool) {
	at, slot = block{id.producer, int64(uint64(id.number) / blockRecords), id.epoch, 0}, uint64(id.number)%blockRecords
	for ; s[at] != nil && s[at][slot] != 0; at.variant++ {
		if s[at][slot] == id.checksum|1 {
			return at, slot, true
		}
	}
	return at, slot, false
}

func (s recordSet) has(id identity) bool {
	_, _, found := s.find(id)
	return found
}

func (s recordSet) add(id identity) {
	at, slot, _ := s.find(id)
	if s[at] == nil {
		s[at] = new([blockRecords]uint32)
	}
	s[at][slot] = id.checksum | 1
}
