package salvageadmin

import (
	"testing"

	"ringlog/record"
)

// A restored disk can repeat a leader epoch, so that different records have the same position.
func TestRecordsAtOnePositionDifferByContent(t *testing.T) {
	empty, text := []byte{}, []byte("a")
	seen := recordSet{}
	var all []identity
	for i, c := range []struct {
		key, value []byte
		headers    []record.Header
	}{
		{}, {key: empty}, {value: empty}, {key: text}, {value: text},
		{headers: []record.Header{{Key: text}}}, {headers: []record.Header{{Key: text, Value: empty}}}, {headers: []record.Header{{Key: empty, Value: text}}},
	} {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: 5, LeaderEpoch: 3})
		b.Append(1, c.key, c.value, c.headers...)
		b.Append(2, c.key, c.value, append(c.headers, record.Header{Key: []byte(originHeader), Value: []byte("id:0:3:5")})...)
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		err = eachRecord(batch, Limits{}, func(r *record.Record) error {
			if id := byPosition(batch, r, checksum(r)); r.OffsetDelta == 0 {
				if seen.has(id) {
					t.Errorf("record %d is taken for an earlier one", i)
				}
				seen.add(id)
				all = append(all, id)
			} else if origin, ok := byOrigin("id:0:", r, id.checksum); !ok || origin != all[i] {
				t.Errorf("the copy of record %d has the origin %+v", i, origin)
			} else if _, ok := byOrigin("id:1:", r, id.checksum); ok {
				t.Errorf("the copy of record %d counts for another partition", i)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for i, id := range all {
		otherEpoch, otherOffset := id, id
		otherEpoch.epoch++
		otherOffset.number += blockRecords
		if !seen.has(id) || seen.has(otherEpoch) || seen.has(otherOffset) {
			t.Errorf("record %d is not found at its own position only", i)
		}
	}
}
