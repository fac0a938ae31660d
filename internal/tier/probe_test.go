package tier

import (
	"log/slog"
	"strings"
	"testing"

	"ringlog/internal/tier/objstore"
)

func TestProbeDeletesItsOwnLeftovers(t *testing.T) {
	ctx := t.Context()
	store, err := objstore.Open(objstore.Config{URL: "file://" + t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"c/probe-1/old", "c/probe-12/other"} {
		if err := store.Put(ctx, key, strings.NewReader("x")); err != nil {
			t.Fatal(err)
		}
	}
	if err := New(ctx, Options{Store: store, ClusterID: "c", NodeID: 1, Logger: slog.Default()}).Probe(ctx); err != nil {
		t.Fatal(err)
	}
	if left, err := store.List(ctx, "c/"); len(left) != 1 || left[0].Key != "c/probe-12/other" {
		t.Errorf("objects after the probe: %v, %v", left, err)
	}
}
