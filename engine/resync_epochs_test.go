package engine

import (
	"slices"
	"testing"
)

func TestRecoveryKeepsAnEpochThatBeginsWithACorruptBatch(t *testing.T) {
	for name, c := range map[string]struct {
		batches, bytes []int
		unknown        bool
	}{
		"the first batch":       {batches: []int{0}, bytes: []int{300}},
		"a later batch":         {batches: []int{3}, bytes: []int{300}},
		"two batches":           {batches: []int{2, 3}, bytes: []int{300}},
		"its base offset":       {batches: []int{3}, bytes: []int{7}},
		"its length":            {batches: []int{3}, bytes: []int{10}},
		"its magic":             {batches: []int{3}, bytes: []int{16}},
		"its epoch and records": {batches: []int{3}, bytes: []int{13, 300}},
		"its whole header":      {batches: []int{3}, bytes: []int{7, 10, 13, 16, 300}},
		"the batch before":      {batches: []int{2}, bytes: []int{300}},
		"the header before":     {batches: []int{2}, bytes: []int{13, 300}, unknown: true},
	} {
		t.Run(name, func(t *testing.T) {
			r, d := crashRig(t, LogConfig{}, withoutJournal)
			all := r.fill(1, 1000)
			for _, count := range []int{2, 5} {
				if err := r.step.Lead(t.Context(), r.id, r.log.lastEpoch()+1); err != nil {
					t.Fatal(err)
				}
				all = append(all, r.fill(count, 1000)...)
			}
			want := slices.Clone(r.log.epochs)
			if c.unknown {
				want[2].Start = all[2].BaseOffset()
			}
			r.killed(d, func(content []byte) {
				for _, batch := range c.batches {
					for _, at := range c.bytes {
						content[batch*len(all[0])+at] ^= 0x40
					}
				}
			})
			if !slices.Equal(r.log.epochs, want) || len(r.log.Quarantined()) != 1 {
				t.Errorf("epochs %v, want %v; quarantined %v", r.log.epochs, want, r.log.Quarantined())
			}
		})
	}
}

func TestRecoveryBoundsTheEpochOfACorruptLastBatch(t *testing.T) {
	for _, epochBits := range []byte{0, 0x40} {
		r, d := crashRig(t, LogConfig{}, withoutJournal)
		size := len(r.fill(1, 1000)[0])
		if err := r.step.Lead(t.Context(), r.id, 3); err != nil {
			t.Fatal(err)
		}
		r.fill(1, 1000)
		r.checkpointWithoutEpochs()
		want := slices.Clone(r.log.epochs)
		if epochBits != 0 {
			want = want[:1]
		}
		r.killed(d, func(content []byte) {
			content[size+13] ^= epochBits
			content[size+300] ^= 0x40
		})
		if !slices.Equal(r.log.epochs, want) || len(r.log.Quarantined()) != 1 {
			t.Errorf("epochs %v, want %v; quarantined %v", r.log.epochs, want, r.log.Quarantined())
		}
	}
}
