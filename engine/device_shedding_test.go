package engine

import (
	"testing"
	"time"

	"ringlog/internal/base/stages"
)

func TestOverloadedDiskLetsALightLogWait(t *testing.T) {
	load := writeLoad{logs: 4, batchBytes: 4000, rate: 2000, lightRate: 20, memory: 96 << 20}
	r := newWriteRig(t, jitteryVolume, load)
	r.run(load, 500*time.Millisecond)
	shedding, heavy := backlogShedding{active: true}, r.targets[0]
	for _, lack := range []stages.Cause{stages.SegmentSpace, stages.JournalFull, stages.Memory} {
		r.light.lacks, heavy.lacks = lack, lack
		if shedding.rejects(r.light) || !shedding.rejects(heavy) {
			t.Errorf("cause %v: rejects the light log %t, a heavy one %t", lack, shedding.rejects(r.light), shedding.rejects(heavy))
		}
	}
}
