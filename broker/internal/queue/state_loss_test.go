package queue

import (
	"testing"

	"ringlog/meta"
	"ringlog/record"
)

func TestLossIsDatedByTheFirstRecordAfterIt(t *testing.T) {
	const now = 99
	for want, p := range map[int64]meta.Partition{0: {}, 20: {UncleanEpoch: 2}, 30: {Gaps: []meta.Gap{{Epoch: 2}}}, now: {UncleanEpoch: 5}} {
		d := NewLossDater(&p)
		for epoch := range int32(5) {
			d.SeeRecord(epoch, &record.Record{Key: []byte{0, 1}, Timestamp: 1})
			d.SeeRecord(epoch, &record.Record{Key: []byte{0, 2}, Timestamp: 10 * int64(epoch)})
		}
		if got := d.result(now); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}
