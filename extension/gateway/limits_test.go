package gateway

import (
	"context"
	"errors"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/meta"
)

func TestSlotsAreBoundedPerNodeAndClass(t *testing.T) {
	var f forwarding
	for range slotsMax {
		f.to(1).waits.tryTake()
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if f.to(1).waits.tryTake() || f.to(1).waits.take(ended) == nil {
		t.Error("got a slot beyond the limit")
	}
	if f.to(1).waits.give(); !f.to(1).calls.tryTake() || !f.to(2).waits.tryTake() || !f.to(1).waits.tryTake() {
		t.Error("a free slot was refused")
	}
}

func TestWritingToAMirrorIsAConflict(t *testing.T) {
	for _, err := range []error{meta.ErrMirrored, broker.ErrMirrored} {
		if got := translate(err); !errors.Is(got, extension.ErrConflict) {
			t.Errorf("got %v", got)
		}
	}
}

func TestLoginIsReusedOnlyBriefly(t *testing.T) {
	c := cachedLogin{at: time.Now()}
	if !c.serves(c.credentials, nil, c.at) || c.serves(c.credentials, nil, c.at.Add(loginReuse)) {
		t.Error("a login must serve when new, and not after loginReuse")
	}
}
