package meta

// RecordCompaction sets Partition.Compacted. Its result is an Applied with one error for each partition.
type RecordCompaction struct {
	Partitions []PartitionDeletion
}

const kindRecordCompaction commandKind = 126

func (RecordCompaction) kind() commandKind { return kindRecordCompaction }

func (command RecordCompaction) apply(c *change) (Result, error) {
	return updateEach(c, command.Partitions, func(d PartitionDeletion, p *Partition) error {
		if d.Deletion.Epoch != p.LeaderEpoch {
			return ErrStalePartition
		}
		p.Compacted = p.Compacted.With(d.Deletion)
		return nil
	})
}

func (command RecordCompaction) encode(e *encoder) { RecordDeletion(command).encode(e) }

func decodeRecordCompaction(d *decoder) Command {
	return RecordCompaction(decodeRecordDeletion(d).(RecordDeletion))
}
