package meta

import "slices"

// GapTransaction is the part of a transaction, at the offsets [First, Last], whose outcome was decided when a later gap was
// accepted. It has a GapMarker only if the rest of the log would give it another outcome.
type GapTransaction struct {
	ProducerID, First, Last int64
	// Through is the end of the last gap that the decision covers.
	Through int64
	// Epoch is that of the gap.
	Epoch int32
	// Aborted says that the outcome was unknown, and that the operator has given the records up.
	Aborted bool
}

// kindRecordGapOutcomes is kindRecordGaps followed by RecordGaps.Transactions.
const kindRecordGapOutcomes commandKind = 118

// withTransactions returns the earlier transactions and the command's.
func (command RecordGaps) withTransactions(earlier []GapTransaction) []GapTransaction {
	all := slices.Concat(earlier, command.Transactions)
	if len(all) > gapsMax {
		all = slices.DeleteFunc(all, func(t GapTransaction) bool { return t.Last < command.Start })
	}
	return all
}

func decodeRecordGapOutcomes(d *decoder) Command {
	command := decodeRecordGaps(d).(RecordGaps)
	if command.Transactions = d.gapTransactions(); len(command.Transactions) == 0 {
		d.fail("the list of transactions is empty")
	}
	return command
}

func (e *encoder) gapTransactions(transactions []GapTransaction) {
	encodeList(e, transactions, func(t GapTransaction) {
		e.signed(t.ProducerID)
		e.signed(t.First)
		e.signed(t.Last)
		e.signed(t.Through)
		e.signed(int64(t.Epoch))
		e.boolean(t.Aborted)
	})
}

func (d *decoder) gapTransactions() []GapTransaction {
	return decodeList(d, func() GapTransaction {
		return GapTransaction{d.signed(), d.signed(), d.signed(), d.signed(), d.int32(), d.boolean()}
	})
}

func hasGapTransactions(image *Image) bool {
	for _, p := range image.Partitions() {
		if len(p.GapTransactions) > 0 {
			return true
		}
	}
	return false
}

func encodeGapTransactions(e *encoder, image *Image) {
	for _, p := range image.Partitions() {
		e.gapTransactions(p.GapTransactions)
	}
}

func decodeGapTransactions(d *decoder, image *Image) {
	for _, p := range image.Partitions() {
		p.GapTransactions = d.gapTransactions()
	}
}
