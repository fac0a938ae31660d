package buffer

import "testing"

func warmToLead(p *Pool) {
	for short, _ := p.shortOfWarm(); short && p.warm(); short, _ = p.shortOfWarm() {
	}
}

// The warmer splits an untouched block, whose remainder fits a request better than the touched memory does.
func TestWarmMemoryIsFoundWhileTheWarmerWorks(t *testing.T) {
	p := newPool(t.Name(), 8*hugePageBytes, false)
	kept(p, 2*hugePageBytes)
	warmToLead(p)
	p.takeToWarmLocked()
	if p.tryGetWarm(hugePageBytes) == nil || p.tryGetWarm(pageBytes) == nil || int(p.touchedCount.Load()) != 2 {
		t.Error("touched memory was not handed out")
	}
}

func TestLeadGrowsWithUseAndSurvivesTrim(t *testing.T) {
	p := newPool(t.Name(), 16*hugePageBytes, false)
	kept(p, hugePageBytes)
	p.TryGet(4 * hugePageBytes)
	if _, urgent := p.shortOfWarm(); !urgent {
		t.Error("the warmer would pause although nothing is ready")
	}
	warmToLead(p)
	if p.Trim(); p.warmFreeBytes() != 2*hugePageBytes {
		t.Errorf("%d bytes are ready, want half of the memory in use", p.warmFreeBytes())
	}
}

func TestFragmentsDoNotCountAsLead(t *testing.T) {
	p := newPool(t.Name(), 8*hugePageBytes, false)
	kept(p, hugePageBytes)
	var halves [4]*Buffer
	for i := range halves {
		halves[i] = p.TryGet(hugePageBytes / 2)
	}
	halves[0].Release()
	halves[2].Release()
	if warmToLead(p); p.tryGetWarm(hugePageBytes) == nil {
		t.Error("no huge page is ready")
	}
}

func TestPrefaultIsNeededOnceUntilTrim(t *testing.T) {
	for _, size := range []int{pageBytes, hugePageBytes / 2, 2 * hugePageBytes} {
		p := newTestPool(t, 4*hugePageBytes)
		first, second := p.TryGet(size), p.TryGet(size)
		if first.Prefault(); first.NeedsPrefault() || !second.NeedsPrefault() {
			t.Errorf("%d bytes: Prefault must cover exactly its buffer", size)
		}
		first.Release()
		second.Release()
		trimmed := p.Trim() > 0
		if first = p.TryGet(size); first.NeedsPrefault() != trimmed {
			t.Errorf("%d bytes: wrong state after Trim", size)
		}
		first.Release()
	}
}
