package broker

import (
	"runtime"
	"testing"

	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

func TestCodecWorkersDoNotGrowWithCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16))
	for limit, want := range map[int]int{0: 16, 8: 8, 32: 16} {
		b := &Broker{options: Options{CodecWorkersMax: limit}}
		b.validationWorkers.init(b)
		if c := &b.validationWorkers; len(c.workers) != want || len(c.inPlace) != want {
			t.Errorf("limit %d: %d checkers and %d inline slots, want %d", limit, len(c.workers), len(c.inPlace), want)
		}
	}
}

func TestWaitForValidationWorkerIsCounted(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.ValidationWorkers, 1)
	b := new(Broker)
	b.validationWorkers.init(b)
	for range b.validationWorkers.workers {
		b.validationWorkers.running.TryAcquire()
	}
	s := new(Sequence)
	if b.validationWorkers.submit(s); b.validationWorkers.take() != s {
		t.Error("the sequence was not queued")
	}
}
