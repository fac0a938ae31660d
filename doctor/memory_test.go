package doctor

import (
	"strings"
	"testing"
)

func TestLargeHostGetsTheMemoryToSet(t *testing.T) {
	for budget, advised := range map[int64]bool{4 << 30: true, 32 << 30: false} {
		var f Facts
		var l list
		f.Memory.PhysicalBytes, f.Config.MemoryBytes = 125<<30, budget
		if examineMemory(&f, &l); l[0].Level != OK || strings.Contains(l[0].Seen, "memory=62GiB") != advised {
			t.Errorf("budget %d: %+v", budget, l)
		}
	}
}
