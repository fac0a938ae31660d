package txn

import (
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/coord"
)

// Records are Kafka's TransactionLogKey 0 and TransactionLogValue 1, with one more tagged field; see docs/internals/format/transactions.md.
const (
	valueVersion = 1
	tagExtension = 10_000
)

// extension is the content of that field.
type extension struct {
	Serial        int32
	PreviousEpoch int16
	Forced        bool
}

// ByTopic yields each run of partitions that have the same topic.
func ByTopic(partitions []Partition) iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		var numbers []int32
		for i, p := range partitions {
			if numbers = append(numbers, p.Number); i+1 < len(partitions) && partitions[i+1].Topic == p.Topic {
				continue
			}
			if !yield(p.Topic, numbers) {
				return
			}
			numbers = nil
		}
	}
}

// AppendPartitions appends the partitions of one topic to dst.
func AppendPartitions(dst []Partition, topic string, numbers []int32) []Partition {
	for _, number := range numbers {
		dst = append(dst, Partition{topic, number})
	}
	return dst
}

// storedBytes is an upper bound of the encoded size of sorted partitions.
func storedBytes(partitions []Partition) int {
	size := 4 * len(partitions)
	for i, p := range partitions {
		if i == 0 || p.Topic != partitions[i-1].Topic {
			size += len(p.Topic) + 8
		}
	}
	return size
}

func encodeKey(id string) []byte { return (&kmsg.TxnMetadataKey{TransactionalID: id}).AppendTo(nil) }

func (e *entry) encode() []byte {
	v := kmsg.NewTxnMetadataValue()
	v.Version, v.State, v.TimeoutMillis = valueVersion, kmsg.TransactionState(e.State), e.TimeoutMillis
	v.ProducerID, v.ProducerEpoch, v.PreviousProducerID = e.Producer.ID, e.Producer.Epoch, e.previous.ID
	v.StartTimestamp, v.LastUpdateTimestamp = e.StartMillis, e.updatedMillis
	for topic, numbers := range ByTopic(e.Partitions) {
		v.Topics = append(v.Topics, kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: numbers})
	}
	field, _ := binary.Append(nil, binary.BigEndian, extension{e.serial, e.previous.Epoch, e.forced}) // of fixed size: cannot fail
	v.UnknownTags.Set(tagExtension, field)
	return v.AppendTo(nil)
}

// Replay implements coord.Machine.
func (m *Machine) Replay(r coord.Record) error {
	var key kmsg.TxnMetadataKey
	if key.ReadFrom(r.Key) != nil || key.Version != 0 {
		return fmt.Errorf("txn: cannot decode a key of %d bytes and version %d", len(r.Key), key.Version)
	}
	if r.Value == nil {
		m.remove(key.TransactionalID)
		return nil
	}
	e, err := decodeEntry(key.TransactionalID, r.Value)
	if err != nil {
		return fmt.Errorf("txn: cannot decode the state of %q: %w", key.TransactionalID, err)
	}
	m.put(e)
	return nil
}

func decodeEntry(id string, value []byte) (*entry, error) {
	var v kmsg.TxnMetadataValue
	err := v.ReadFrom(value)
	if err != nil {
		return nil, err
	}
	if v.Version != valueVersion || v.State < 0 || State(v.State) > CompleteAbort {
		return nil, fmt.Errorf("unsupported version %d or state %d", v.Version, v.State)
	}
	x := extension{PreviousEpoch: NoProducer.Epoch}
	v.UnknownTags.Each(func(tag uint32, field []byte) {
		if tag == tagExtension {
			_, err = binary.Decode(field, binary.BigEndian, &x)
		}
	})
	e := &entry{
		Status:   Status{ID: id, Producer: Producer{v.ProducerID, v.ProducerEpoch}, State: State(v.State), TimeoutMillis: v.TimeoutMillis, StartMillis: v.StartTimestamp},
		previous: Producer{v.PreviousProducerID, x.PreviousEpoch}, serial: x.Serial, forced: x.Forced, updatedMillis: v.LastUpdateTimestamp,
	}
	for _, t := range v.Topics {
		e.Partitions = AppendPartitions(e.Partitions, t.Topic, t.Partitions)
	}
	return e, err
}
