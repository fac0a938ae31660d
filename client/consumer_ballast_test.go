package client

import (
	"runtime/debug"
	"testing"
	"time"
)

func TestOnlyFastConsumersHoldTheBallast(t *testing.T) {
	var first, second ballastHolder
	now := time.Unix(1, 0)
	readFor := func(h *ballastHolder, seconds, bytesPerSecond int) {
		for range seconds * 10 {
			now = now.Add(100 * time.Millisecond)
			h.note(now, bytesPerSecond/10)
		}
	}
	readFor(&first, 10, ballastBytes/2)
	if first.held != nil {
		t.Error("a slow consumer holds the ballast")
	}
	readFor(&first, 2, 2*ballastBytes)
	readFor(&second, 2, 2*ballastBytes)
	if first.held == nil || first.held != second.held {
		t.Errorf("fast consumers hold %p and %p, want one ballast", first.held, second.held)
	}
	readFor(&first, 3, 1000)
	if first.held != nil {
		t.Error("a consumer that has slowed down holds the ballast")
	}
	idle := pollMemory{ballast: ballastHolder{held: second.held, windowStart: now}}
	idle.finish(now)
	if idle.ballast.held != nil {
		t.Error("an idle consumer holds the ballast")
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(8*ballastBytes - 1))
	readFor(&first, 2, 2*ballastBytes)
	if first.held != nil {
		t.Error("a consumer holds the ballast despite a low GOMEMLIMIT")
	}
}
