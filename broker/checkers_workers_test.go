package broker

import (
	"runtime"
	"testing"
)

func TestCodecWorkersDoNotGrowWithCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16))
	for limit, want := range map[int]int{0: 16, 8: 8, 32: 16} {
		b := &Broker{options: Options{CodecWorkersMax: limit}}
		b.checkers.init(b)
		if c := &b.checkers; len(c.workers) != want || len(c.inPlace) != want {
			t.Errorf("limit %d: %d checkers and %d inline slots, want %d", limit, len(c.workers), len(c.inPlace), want)
		}
	}
}
