package meta

// RecordDeletion stores that a user has deleted the first records of partitions, so that every replica can tell this
// from one broker's retention. Its result is an Applied with one error for each partition.
type RecordDeletion struct {
	Partitions []PartitionDeletion
}

// PartitionDeletion is one item of RecordDeletion.
type PartitionDeletion struct {
	Topic     TopicID
	Partition int32
	// Deletion has the proposer's leader epoch.
	Deletion Deletion
}

const kindRecordDeletion commandKind = 125

func (RecordDeletion) kind() commandKind { return kindRecordDeletion }

func (d PartitionDeletion) partition() (TopicID, int32) { return d.Topic, d.Partition }

func (command RecordDeletion) apply(c *change) (Result, error) {
	return updateEach(c, command.Partitions, func(d PartitionDeletion, p *Partition) error {
		if d.Deletion.Epoch != p.LeaderEpoch {
			return ErrStalePartition
		}
		p.Deleted = p.Deleted.With(d.Deletion)
		return nil
	})
}

// With returns the deletion that holds after next. In a later epoch a lower offset counts, because the log may have
// been truncated in between.
func (d Deletion) With(next Deletion) Deletion {
	if next.Epoch > d.Epoch || next.Epoch == d.Epoch && next.Offset > d.Offset {
		return next
	}
	return d
}

func (command RecordDeletion) encode(e *encoder) {
	encodeList(e, command.Partitions, func(d PartitionDeletion) {
		e.id(d.Topic)
		e.signed(int64(d.Partition))
		e.deletion(d.Deletion)
	})
}

func decodeRecordDeletion(d *decoder) Command {
	return RecordDeletion{decodeList(d, func() PartitionDeletion {
		return PartitionDeletion{Topic: d.id(), Partition: d.int32(), Deletion: d.deletion()}
	})}
}
