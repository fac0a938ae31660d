package tier

import (
	"strings"
	"testing"
)

func TestProbeDeletesItsOwnLeftovers(t *testing.T) {
	r, ctx := newUnstartedRig(t), t.Context()
	r.launch()
	store := r.store
	for _, key := range []string{"c/probe-1/old", "c/probe-12/other"} {
		if err := store.Put(ctx, key, strings.NewReader("x")); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Probe(ctx); err != nil {
		t.Fatal(err)
	}
	if left, err := store.List(ctx, "c/"); len(left) != 1 || left[0].Key != "c/probe-12/other" {
		t.Errorf("objects after the probe: %v, %v", left, err)
	}
}
