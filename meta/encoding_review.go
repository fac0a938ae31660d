package meta

const kindApplyReviews commandKind = 102

func (ApplyReviews) kind() commandKind { return kindApplyReviews }

func (e *encoder) review(r Review) {
	e.signed(int64(r.Broker))
	e.signed(int64(r.Since))
	e.boolean(r.Accepted)
	e.boolean(r.SetAside)
	e.signed(r.From)
	e.boolean(r.Uncommitted)
	e.boolean(r.Doubtful)
	e.signed(int64(r.Winner.Broker))
	e.signed(r.Winner.End)
	e.signed(int64(r.Winner.LastEpoch))
	e.signed(int64(r.Winner.KnownEpoch))
}

func (d *decoder) review() Review {
	return Review{
		Broker: d.int32(), Since: d.int32(), Accepted: d.boolean(), SetAside: d.boolean(), From: d.signed(), Uncommitted: d.boolean(),
		Doubtful: d.boolean(), Winner: Winner{Broker: d.int32(), End: d.signed(), LastEpoch: d.int32(), KnownEpoch: d.int32()},
	}
}

func (e *encoder) deletion(v Deletion) {
	e.signed(v.Offset)
	e.signed(int64(v.Epoch))
}

func (d *decoder) deletion() Deletion { return Deletion{Offset: d.signed(), Epoch: d.int32()} }

func (command ApplyReviews) encode(e *encoder) {
	encodeList(e, command.Verdicts, func(v Verdict) {
		e.verdict(v)
		encodeList(e, v.Reviews, e.review)
		e.boolean(v.Foreign)
	})
}

func decodeApplyReviews(d *decoder) Command {
	return ApplyReviews{Verdicts: decodeList(d, func() Verdict {
		v := d.verdict(VerdictExclude)
		v.Reviews, v.Foreign = decodeList(d, d.review), d.boolean()
		return v
	})}
}

func hasReviewState(image *Image) bool {
	for _, p := range image.Partitions() {
		if len(p.Reviews) > 0 || p.UnprovenEpoch != 0 || p.UncommittedEpoch != 0 || p.Deleted != (Deletion{}) || p.Compacted != (Deletion{}) {
			return true
		}
	}
	return false
}

func encodeReviewState(e *encoder, image *Image) {
	for _, p := range image.Partitions() {
		encodeList(e, p.Reviews, e.review)
		e.signed(int64(p.UnprovenEpoch))
		e.signed(int64(p.UncommittedEpoch))
		e.deletion(p.Deleted)
		e.deletion(p.Compacted)
	}
}

func decodeReviewState(d *decoder, image *Image) {
	for _, p := range image.Partitions() {
		p.Reviews, p.UnprovenEpoch, p.UncommittedEpoch, p.Deleted = decodeList(d, d.review), d.int32(), d.int32(), d.deletion()
		p.Compacted = d.deletion()
	}
}
