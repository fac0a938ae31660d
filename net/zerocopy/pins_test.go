package zerocopy

import "testing"

func TestPinsAreBoundedAndEndWithDelivery(t *testing.T) {
	queued, known := int64(0), true
	p := newPins(2, func(endpoints) (int64, bool) { return queued, known })
	a, b := new(holder), new(holder)
	if !p.tryAdd(a, 1, 100) || !p.tryAdd(a, 2, 200) || !p.tryAdd(b, 2, 50) || p.tryAdd(b, 3, 60) {
		t.Fatal("two distinct pages should fit, and not a third")
	}
	a.sent.Store(200)
	b.sent.Store(50)
	for _, step := range []struct {
		queued int64
		known  bool
		pinned int
	}{{101, true, 2}, {0, false, 2}, {100, true, 1}, {1, true, 1}, {0, true, 0}} {
		queued, known = step.queued, step.known
		if p.scan(); p.count() != step.pinned {
			t.Errorf("%+v: %d pages are pinned", step, p.count())
		}
	}
	if len(p.holders) > 0 {
		t.Errorf("%d holders are left", len(p.holders))
	}
}

func TestBytesThatTheSocketDidNotTakePinNothing(t *testing.T) {
	p, h := newPins(1, func(endpoints) (int64, bool) { return 0, true }), new(holder)
	p.tryAdd(h, 1, 100)
	h.sent.Store(40)
	p.clamp(h)
	if p.scan(); p.count() != 0 {
		t.Error("the page stays pinned")
	}
}

func TestSendersDoNotWaitForAScan(t *testing.T) {
	respond := make(chan struct{})
	p, h := newPins(2, func(endpoints) (int64, bool) { <-respond; return 0, true }), new(holder)
	h.sent.Store(100)
	if !p.add(h, 1, 50) || !p.add(h, 2, 100) || p.add(h, 3, 150) {
		t.Fatal("two pages should fit while the scan waits, and not a third")
	}
	close(respond)
	p.scanning.Lock()
	defer p.scanning.Unlock()
	if p.count() != 0 {
		t.Errorf("%d pages are pinned after the scan", p.count())
	}
}
