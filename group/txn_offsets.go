package group

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ringlog/group/coord"
	"ringlog/meta"
)

// Offsets of an open transaction are stored under keys of their own. A commit rewrites them as ordinary offsets, so the
// offsets topic needs no control batches. See docs/internals/format/transactions.md.
const (
	keyPendingOffset = 10_000
	keyTransaction   = 10_001
	txnKeyBytes      = 2 + 8
	// endedRetentionMillis is how long an ended transaction is remembered in order to reject its late commits.
	endedRetentionMillis = 3_600_000
	txnHeldBytes         = 128
)

var (
	// ErrUnstableOffset is returned with RequireStable for an offset that an open transaction may change.
	ErrUnstableOffset = errors.New("group: an open transaction has a pending offset for the partition")
	// ErrTransactionEnded is returned for offsets of a transaction that is not open.
	ErrTransactionEnded = errors.New("group: the transaction is not open")
)

// Transaction identifies a transaction. Serial numbers begin at 1 and wrap.
type Transaction struct {
	ProducerID int64
	Epoch      int16
	Serial     int32
}

func (t Transaction) precedes(other Transaction) bool {
	return t.Epoch < other.Epoch || t.Epoch == other.Epoch && other.Serial-t.Serial > 0
}

// txnHeader is the stored state of a producer's latest transaction.
type txnHeader struct {
	Transaction
	EndedMillis int64 // 0 while it is open
}

type txnOffsets struct {
	txnHeader
	pending map[offsetName]pendingOffset
}

type offsetName struct {
	group, topic string
	partition    int32
}

type pendingOffset struct {
	committed
	topicID    meta.TopicID
	imageIndex uint64
	// orphaned says that the log has lost the end of its transaction.
	orphaned bool
}

func txnKey(kind uint16, producerID int64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(nil, kind), uint64(producerID))
}

// pendingRecord moves the record of an offset to the producer's pending keys.
func pendingRecord(producerID int64, r coord.Record) coord.Record {
	r.Key = append(txnKey(keyPendingOffset, producerID), r.Key...)
	return r
}

func (m *Machine) makeTxn(producerID int64) *txnOffsets {
	if m.txns[producerID] == nil {
		m.txns[producerID] = &txnOffsets{pending: map[offsetName]pendingOffset{}}
		m.txns[producerID].ProducerID = producerID
		m.offsetBytes += txnHeldBytes
	}
	return m.txns[producerID]
}

func (m *Machine) removeTxn(producerID int64) {
	delete(m.txns, producerID)
	m.offsetBytes -= txnHeldBytes
}

func (t *txnOffsets) save(c call, header txnHeader) {
	t.txnHeader = header
	value, _ := binary.Append(nil, binary.BigEndian, header) // of fixed size: cannot fail
	c.effects.Append(coord.Record{Key: txnKey(keyTransaction, t.ProducerID), Value: value, TimestampMillis: c.nowMillis})
}

// setPending replaces a pending offset in the state; nil removes it.
func (m *Machine) setPending(t *txnOffsets, name offsetName, offset *pendingOffset) {
	size := txnHeldBytes + offsetHeldBytes + len(name.group)
	if old, ok := t.pending[name]; ok {
		m.offsetBytes -= size + len(old.metadata)
		delete(t.pending, name)
		m.groups[name.group].pending--
		m.unstable[name] = slices.DeleteFunc(m.unstable[name], func(other *txnOffsets) bool { return other == t })
		if len(m.unstable[name]) == 0 {
			delete(m.unstable, name)
		}
	}
	if offset != nil {
		m.offsetBytes += size + len(offset.metadata)
		t.pending[name] = *offset
		m.makeGroup(name.group).pending++
		m.unstable[name] = append(m.unstable[name], t)
	}
}

func (m *Machine) dropPending(c call, t *txnOffsets, name offsetName) {
	m.setPending(t, name, nil)
	c.effects.Append(pendingRecord(t.ProducerID, offsetTombstone(name.group, name.topic, name.partition, c.nowMillis)))
}

// supersede drops a partition's pending offsets that were written before that of by, or all if by is nil.
// As in Kafka, the later write wins, whichever transaction commits last.
func (m *Machine) supersede(c call, name offsetName, by *txnOffsets) {
	for len(m.unstable[name]) > 0 && m.unstable[name][0] != by {
		m.dropPending(c, m.unstable[name][0], name)
	}
}

// supersedeGroup keeps open transactions from restoring the offsets of a deleted group.
func (m *Machine) supersedeGroup(c call, group string) {
	var names []offsetName
	for name := range m.unstable { // in any order: sorted below
		if name.group == group {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, compareOffsetNames)
	for _, name := range names {
		m.supersede(c, name, nil)
	}
}

// checkTransaction rejects a commit that its own marker has overtaken. id may be nil.
func (m *Machine) checkTransaction(id *Transaction) error {
	if id == nil {
		return nil
	}
	if t := m.txns[id.ProducerID]; t == nil || t.txnHeader == (txnHeader{Transaction: *id}) || len(t.pending) == 0 && t.precedes(*id) {
		return nil
	}
	return ErrTransactionEnded
}

// stage stores an offset until its transaction ends.
func (m *Machine) stage(c call, r *OffsetCommit, topic *OffsetCommitTopic, at committed) {
	t := m.makeTxn(r.Transaction.ProducerID)
	if header := (txnHeader{Transaction: *r.Transaction}); t.txnHeader != header {
		t.save(c, header)
	}
	m.setPending(t, offsetName{r.GroupID, topic.Topic, at.partition}, &pendingOffset{committed: at, topicID: topic.ID, imageIndex: r.ImageIndex})
	c.effects.Append(pendingRecord(t.ProducerID, offsetRecord(r.GroupID, topic.Topic, topic.ID, &at)))
}

// EndTransaction applies or discards the pending offsets of a transaction. It may be late or repeated.
type EndTransaction struct {
	Transaction
	Commit bool
	// WriterEpoch, unless nil, is the epoch under which the offsets were sent. A rolled-back coordinator reuses serial numbers.
	WriterEpoch *int16
}

// TransactionEnded is the response to EndTransaction.
type TransactionEnded struct{}

func (r *EndTransaction) step(m *Machine, c call) {
	c.answer(&TransactionEnded{})
	if t := m.txns[r.ProducerID]; t != nil && r.precedes(t.Transaction) {
		return
	}
	t := m.makeTxn(r.ProducerID)
	// Offsets of an earlier transaction have lost their outcome. If it was an abort, committing them would skip records.
	earlier, discarded := t.Serial != r.Serial || r.WriterEpoch != nil && *r.WriterEpoch != t.Epoch, false
	for _, name := range slices.SortedFunc(maps.Keys(t.pending), compareOffsetNames) {
		p := t.pending[name]
		topic, exists := m.image.Topic(name.topic)
		if earlier || p.orphaned {
			discarded = true
		} else if r.Commit && (m.image.Index < p.imageIndex || exists && topic.ID == p.topicID) {
			m.setOffset(m.makeGroup(name.group), name.topic, p.topicID, p.committed)
			c.effects.Append(offsetRecord(name.group, name.topic, p.topicID, &p.committed))
			m.supersede(c, name, t)
		}
		m.dropPending(c, t, name)
	}
	if discarded {
		c.effects.Event("offsets of a transaction whose outcome was lost are discarded; their records are consumed again", "producer_id", r.ProducerID)
	}
	t.pending = map[offsetName]pendingOffset{} // an emptied map would keep its memory
	t.save(c, txnHeader{r.Transaction, max(c.nowMillis, 1)})
}

func compareOffsetNames(a, b offsetName) int {
	return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

// hideUnstable replaces the fetched offsets that an open transaction may change with an error.
func (m *Machine) hideUnstable(r *OffsetFetchGroup, topics []OffsetFetchTopic) []OffsetFetchTopic {
	for _, topic := range topics {
		for i, p := range topic.Partitions {
			if r.RequireStable && p.Err == nil && len(m.unstable[offsetName{r.GroupID, topic.Topic, p.Partition}]) > 0 {
				topic.Partitions[i] = OffsetFetchPartition{Partition: p.Partition, Err: ErrUnstableOffset, Offset: NoOffset, LeaderEpoch: -1}
			}
		}
	}
	return topics
}

// expireTransactions forgets transactions that ended long ago. It reports whether it has left some for another step.
func (m *Machine) expireTransactions(c call) (more bool) {
	var ended []int64
	for id, t := range m.txns { // in any order: sorted below
		if open := t.EndedMillis == 0 && t.Serial != 0; !open && len(t.pending) == 0 && c.nowMillis-t.EndedMillis >= endedRetentionMillis {
			ended = append(ended, id)
		}
	}
	slices.Sort(ended)
	for _, id := range ended[:min(len(ended), tombstonesPerStepMax)] {
		m.removeTxn(id)
		c.effects.Append(coord.Record{Key: txnKey(keyTransaction, id), TimestampMillis: c.nowMillis})
	}
	return len(ended) > tombstonesPerStepMax
}

func (m *Machine) replayTransaction(kind int16, r coord.Record) error {
	if len(r.Key) < txnKeyBytes {
		return fmt.Errorf("%w: a transaction key of %d bytes", errRecord, len(r.Key))
	}
	id := int64(binary.BigEndian.Uint64(r.Key[2:]))
	t := m.makeTxn(id)
	switch {
	case kind == keyPendingOffset:
		key, topicID, at, err := readOffset(coord.Record{Key: r.Key[txnKeyBytes:], Value: r.Value})
		var offset *pendingOffset
		if at != nil {
			offset = &pendingOffset{committed: *at, topicID: topicID}
		}
		m.setPending(t, offsetName{key.Group, key.Topic, key.Partition}, offset)
		if g := m.group(key.Group); g != nil {
			m.maybeRemove(g)
		}
		return err
	case r.Value == nil:
		m.removeTxn(id)
	default:
		// A header is written only while nothing is pending.
		for name, p := range t.pending { // in any order: entries are independent
			p.orphaned = true
			t.pending[name] = p
		}
		if _, err := binary.Decode(r.Value, binary.BigEndian, &t.txnHeader); err != nil {
			return fmt.Errorf("%w: the transaction of producer %d: %w", errRecord, id, err)
		}
	}
	return nil
}
