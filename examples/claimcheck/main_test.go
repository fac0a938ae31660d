package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"ringlog/examples/internal/demotest"
)

func TestOnlyLargePayloadsGoToTheStore(t *testing.T) {
	c, store := demotest.Start(t), t.TempDir()
	large := bytes.Repeat([]byte("large"), 1<<20) // above max.message.bytes
	for _, payload := range [][]byte{[]byte("small"), large} {
		if got, err := roundTrip(t.Context(), c, store, payload); err != nil || !bytes.Equal(got, payload) {
			t.Fatalf("received %d of %d bytes: %v", len(got), len(payload), err)
		}
	}
	r, err := checkIn(store, large)
	files, _ := filepath.Glob(filepath.Join(store, "*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the store has %q: %v", files, err)
	}
	if err := os.Truncate(files[0], 1); err != nil {
		t.Fatal(err)
	}
	if _, err := checkOut(store, r); err == nil {
		t.Error("a truncated payload was accepted")
	}
}
