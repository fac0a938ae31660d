package scale

import (
	"bytes"
	"maps"
	"runtime"
	"runtime/trace"
	"strings"
	"sync"
	"testing"
)

func TestSamplesAreGroupedByGoroutine(t *testing.T) {
	tally := newTally()
	shard := strings.Fields("engine.(*shard).turn engine.(*Engine).loop engine.New.func1 runtime.goexit")
	tally.sample(1, shard)
	tally.sample(1, shard)
	tally.sample(1, shard[:1]) // truncated
	tally.sample(2, shard)
	tally.sample(3, strings.Fields("a.step a.(*S).run a.(*S).run-fm sync.(*WaitGroup).Go.func1 runtime.goexit"))
	tally.sample(4, []string{shortName("github.com/panjf2000/gnet/v2.(*eventloop).run"), "errgroup.(*Group).Go.func1"})
	tally.sample(4, []string{"runtime.mcall"})
	tally.sample(5, []string{"atomic.(*Bool).Load", "runtime.bgsweep", "runtime.gcenable.gowrap1", "runtime.goexit"})
	tally.block(1, "f", 1e9)
	tally.block(2, "f", 2e9)
	tally.resume(1, 3e9)
	if p := tally.profile(5e9); !maps.Equal(p.Stages, map[string]Samples{shardStage: {4, 3, 2}, loopStage: {2, 2, 1}, runtimeStage: {1, 1, 1}, "a.(*S).run": {1, 1, 1}}) || p.LockSeconds["f"] != 4 {
		t.Errorf("%+v", p)
	}
}

func contend(mu *sync.Mutex) {
	mu.Lock()
	defer mu.Unlock()
}

// This also fails if golang.org/x/exp/trace is too old for the toolchain.
func TestMutexWaitIsReadFromATrace(t *testing.T) {
	var recorded bytes.Buffer
	if err := trace.Start(&recorded); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	mu.Lock()
	go contend(&mu)
	for stacks := make([]byte, 1<<16); !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("[sync.Mutex.Lock")); {
		runtime.Gosched()
	}
	mu.Unlock()
	trace.Stop()
	if p, err := readProfile(t.Context(), &recorded); err != nil || p.LockSeconds["scale.contend"] <= 0 {
		t.Errorf("%+v: %v", p, err)
	}
}
