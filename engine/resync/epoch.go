package resync

import "ringlog/record"

// afterWrongEpochs returns the end of the batches at From in which only the leader epoch is wrong. Their checksums
// show that they are not torn, so they may have been acknowledged.
func (s *Search) afterWrongEpochs(read []byte) (to Place, ok bool, err error) {
	to = s.From
	wrong := func(batch record.Batch) bool { return batch.BaseOffset() == to.Offset && !s.RightEpoch(batch) }
	if len(read) < record.HeaderBytes || !begins(read) || !wrong(read) {
		return Place{}, false, nil
	}
	r := s.Open()
	end, err := r.Walk(s.From.Position, s.Bytes, func(batch record.Batch) bool {
		if !wrong(batch) {
			return false
		}
		to.Offset = batch.LastOffset() + 1
		return true
	})
	if err != nil {
		return Place{}, false, err
	}
	r.Release()
	return Place{Position: end, Offset: to.Offset}, end > s.From.Position, nil
}
