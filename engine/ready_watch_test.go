package engine

import (
	"context"
	"reflect"
	"testing"
)

func signaled(w *ReadyWatch) bool {
	select {
	case <-w.Signaled():
		return true
	default:
		return false
	}
}

func watchAt(t *testing.T, offset int64, logs ...*Log) *ReadyWatch {
	t.Helper()
	w := NewReadyWatch(len(logs), BoundCommitted)
	for i, l := range logs {
		if !w.Add(l, offset) {
			t.Fatalf("log %d is ready at offset %d", i, offset)
		}
	}
	return w
}

func TestReadyWatchSignalsOnlyForItsLogs(t *testing.T) {
	for _, shards := range []int{1, 3} {
		r, logs := shardsRig(t, shards, 4)
		first, closed := watchAt(t, 0, logs[:3]...), watchAt(t, 0, logs[:3]...)
		last, other := watchAt(t, 0, logs[1:3]...), watchAt(t, 0, logs[3])
		closed.Close()
		r.appendTo(1, 100, logs[2])
		got := [4]bool{signaled(first), signaled(closed), signaled(last), signaled(other)}
		if want := [4]bool{true, false, true, false}; got != want {
			t.Errorf("%d shards: signals %v, want %v", shards, got, want)
		}
		for _, w := range []*ReadyWatch{first, last, other} {
			w.Close()
		}
		for i, l := range logs {
			if l.waiters.watchers.head != nil || l.waiters.watchers.some.Load() {
				t.Errorf("log %d is still watched", i)
			}
		}
		r.close()
	}
}

func TestReadyWatchWaitsOnlyAtTheEnd(t *testing.T) {
	r, logs := shardsRig(t, 1, 1)
	r.appendTo(1, 100, logs[0])
	for offset, want := range map[int64]bool{-1: false, 0: false, 1: true, 2: false} {
		w := NewReadyWatch(1, BoundCommitted)
		if got := w.Add(logs[0], offset); got != want {
			t.Errorf("offset %d waits: %v", offset, got)
		}
		w.Close()
	}
	r.close()
}

func TestReadyWatchSignalsDeletion(t *testing.T) {
	r, logs := shardsRig(t, 2, 2)
	w := watchAt(t, 0, logs...)
	defer w.Close()
	if err := r.step.Delete(context.Background(), logs[1].ID()); err != nil {
		t.Fatal(err)
	}
	if !signaled(w) {
		t.Error("no signal")
	}
	r.close()
}

func TestReadyWatchEntryBytes(t *testing.T) {
	if got := reflect.TypeFor[watchEntry]().Size(); got > ReadyWatchEntryBytes {
		t.Errorf("an entry takes %d bytes, and %d are counted", got, ReadyWatchEntryBytes)
	}
}
