package meta

// RecordDeletion stores that a user has deleted the first records of a partition, so that every replica can tell this
// from one broker's retention. Its result is an Applied with one error.
type RecordDeletion struct {
	Topic     TopicID
	Partition int32
	// Deletion has the proposer's leader epoch.
	Deletion Deletion
}

const kindRecordDeletion commandKind = 125

func (RecordDeletion) kind() commandKind { return kindRecordDeletion }

func (command RecordDeletion) partition() (TopicID, int32) { return command.Topic, command.Partition }

func (command RecordDeletion) apply(c *change) (Result, error) {
	return updateEach(c, []RecordDeletion{command}, func(_ RecordDeletion, p *Partition) error {
		if command.Deletion.Epoch != p.LeaderEpoch {
			return ErrStalePartition
		}
		p.Deleted = p.Deleted.With(command.Deletion)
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
	e.id(command.Topic)
	e.signed(int64(command.Partition))
	e.deletion(command.Deletion)
}

func decodeRecordDeletion(d *decoder) Command {
	return RecordDeletion{Topic: d.id(), Partition: d.int32(), Deletion: d.deletion()}
}
