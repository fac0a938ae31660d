package meta

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// SalvageRecordsMax bounds the salvage records of all brokers together.
const SalvageRecordsMax = 100_000

// SalvageKey identifies a SalvageRecord.
type SalvageKey struct {
	Broker int32
	ID     string
}

// SalvageRecord says that a broker keeps records outside any partition, which await an operator's decision. It outlives
// the broker's disks and its membership, so that their loss is reported.
type SalvageRecord struct {
	SalvageKey
	// Topic is zero for an unlisted log, which ID then names.
	Topic     TopicID
	Partition int32
	// The offsets are [From, To). Millis is when they were set aside.
	From, To, Records, Millis int64
}

func compareSalvageRecords(a, b SalvageRecord) int {
	return cmp.Or(cmp.Compare(a.Broker, b.Broker), strings.Compare(a.ID, b.ID))
}

// SalvageRecords returns the records in the order of their keys. The caller must not change the result.
func (i *Image) SalvageRecords() []SalvageRecord { return i.salvageRecords }

// RecordSalvage removes salvage records, then adds or replaces others. Its result is an Applied.
type RecordSalvage struct {
	Remove []SalvageKey
	Put    []SalvageRecord
}

const kindRecordSalvage commandKind = 201

func (RecordSalvage) kind() commandKind { return kindRecordSalvage }

func (command RecordSalvage) apply(c *change) (Result, error) {
	removed := make(map[SalvageKey]bool)
	for _, key := range command.Remove {
		removed[key] = true
	}
	c.forgetSalvage(func(r SalvageRecord) bool { return removed[r.SalvageKey] })
	all := slices.Concat(command.Put, c.next.salvageRecords)
	slices.SortStableFunc(all, compareSalvageRecords)
	all = slices.CompactFunc(all, func(a, b SalvageRecord) bool { return a.SalvageKey == b.SalvageKey })
	if len(all) > SalvageRecordsMax {
		return nil, fmt.Errorf("%w: more than %d salvage records", ErrInvalidRequest, SalvageRecordsMax)
	}
	c.next.salvageRecords = all
	return c.applied(), nil
}

func (c *change) forgetSalvage(gone func(SalvageRecord) bool) {
	if c.next.salvageRecords = slices.DeleteFunc(slices.Clone(c.next.salvageRecords), gone); len(c.next.salvageRecords) == 0 {
		c.next.salvageRecords = nil
	}
}

func (c *change) forgetSalvageOfDeletedTopics() {
	deleted := make(map[TopicID]bool)
	for _, topic := range c.delta.TopicsDeleted {
		deleted[topic.ID] = true
	}
	c.forgetSalvage(func(r SalvageRecord) bool { return deleted[r.Topic] })
}

func (e *encoder) salvageKey(key SalvageKey) {
	e.signed(int64(key.Broker))
	e.text(key.ID)
}

func (d *decoder) salvageKey() SalvageKey { return SalvageKey{d.int32(), d.text()} }

func (e *encoder) salvageRecord(r SalvageRecord) {
	e.salvageKey(r.SalvageKey)
	e.id(r.Topic)
	for _, n := range []int64{int64(r.Partition), r.From, r.To, r.Records, r.Millis} {
		e.signed(n)
	}
}

func (d *decoder) salvageRecord() SalvageRecord {
	return SalvageRecord{d.salvageKey(), d.id(), d.int32(), d.signed(), d.signed(), d.signed(), d.signed()}
}

func (command RecordSalvage) encode(e *encoder) {
	encodeList(e, command.Remove, e.salvageKey)
	encodeList(e, command.Put, e.salvageRecord)
}

func decodeRecordSalvage(d *decoder) Command {
	return RecordSalvage{decodeList(d, d.salvageKey), decodeList(d, d.salvageRecord)}
}

func hasSalvageRecords(image *Image) bool { return len(image.salvageRecords) > 0 }

func encodeSalvageRecords(e *encoder, image *Image) {
	encodeList(e, image.salvageRecords, e.salvageRecord)
}

func decodeSalvageRecords(d *decoder, image *Image) {
	image.salvageRecords = decodeList(d, d.salvageRecord)
}
