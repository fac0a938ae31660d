package goheap

import (
	"runtime"
	"runtime/debug"
	"testing"
	"weak"
)

const mib = 1 << 20

func collectUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for range 10_000 {
		if done() {
			return
		}
		runtime.GC()
		runtime.Gosched()
	}
	t.Fatal("never happened: " + what)
}

func TestFreeListKeepsWhatIsUsed(t *testing.T) {
	l := FreeList[int]{watched: true} // the test trims
	cold, hot := l.Get(), l.Get()
	l.Put(cold)
	l.Put(hot)
	for range 3 {
		l.trim()
		if l.Get() != hot {
			t.Fatal("did not get the most recently used object")
		}
		l.Put(hot)
	}
	if len(l.idle) != 1 {
		t.Errorf("%d idle objects, want only the used one", len(l.idle))
	}
}

func TestIdleObjectsAreCollected(t *testing.T) {
	l := new(FreeList[[64]byte])
	for range 2 { // again after the list was empty
		object := l.Get()
		idle := weak.Make(object)
		l.Put(object)
		collectUntil(t, "the object is freed", func() bool { return idle.Value() == nil })
	}
	runtime.KeepAlive(l)
}

func TestLimitFor(t *testing.T) {
	for name, c := range map[string]struct{ system, offHeap, live, overhead, want int64 }{
		"what the system leaves":    {2000, 1000, 100, 20, 800},
		"more live data than that":  {2000, 1000, 900, 100, 1500},
		"a budget above the system": {500, 1000, 10, 6, 80},
	} {
		if got := limitFor(c.system*mib, c.offHeap*mib, usage{c.live * mib, c.overhead * mib}); got != c.want*mib {
			t.Errorf("%s: got %d MiB, want %d", name, got/mib, c.want)
		}
	}
}

func TestLimitFollowsLiveData(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	limit := func() int64 { return debug.SetMemoryLimit(-1) }
	before, restore := limit(), Limit(mib, 0)
	small := func() bool { return limit() < 128*mib }
	if !small() {
		t.Errorf("the limit starts at %d", limit())
	}
	data := make([]byte, 200*mib)
	collectUntil(t, "the limit rises", func() bool { return limit() >= 300*mib })
	runtime.KeepAlive(data)
	collectUntil(t, "the limit falls", small)
	if restore(); limit() != before {
		t.Errorf("the limit stays at %d", limit())
	}
}

func TestLimitRespectsTheEnvironment(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "off")
	before := debug.SetMemoryLimit(-1)
	defer Limit(mib, 0)()
	if now := debug.SetMemoryLimit(-1); now != before {
		t.Errorf("the limit changed from %d to %d", before, now)
	}
}
