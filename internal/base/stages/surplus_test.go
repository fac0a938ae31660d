package stages

import "testing"

func TestSurplusSlowRequestsAreCountedWithoutTheLock(t *testing.T) {
	var r Recorder
	for range 2 {
		for range slowMax {
			r.addSlow(&Request{}, 2)
		}
		r.slow.mu.Lock()
		r.addSlow(&Request{}, 1)
		r.slow.mu.Unlock()
		r.addSlow(&Request{Client: "slowest"}, 3)
		slow := r.TakeSlow(Slow{})
		if slow.Count != slowMax+2 || slow.Took != 2*slowMax+4 || len(slow.Kept) != slowMax || slow.Kept[slowMax-1].Client != "slowest" {
			t.Fatalf("%d requests took %v, and %d were kept", slow.Count, slow.Took, len(slow.Kept))
		}
	}
}
