package console

import (
	"fmt"
	"net/http"
	"testing"
)

func TestOperationsAreBounded(t *testing.T) {
	var all operations
	count := 0
	add := func(user string, cancels bool, want int) *operation {
		t.Helper()
		count++
		o := &operation{State: operationRunning, principal: user, subject: fmt.Sprint(count), cancels: cancels}
		if got := statusOf(all.add(o)); got != want {
			t.Fatalf("operation %d: status %d, want %d", count, got, want)
		}
		return o
	}
	for _, user := range []string{"a", "b"} {
		for range operationsPerUserMax {
			add(user, false, http.StatusOK)
		}
		add(user, false, http.StatusTooManyRequests)
	}
	add("c", false, http.StatusTooManyRequests)
	for range operationsKeptMax {
		add("b", true, http.StatusOK).State = operationDone
	}
	if len(all.list) != operationsKeptMax || len(all.of("a")) != operationsPerUserMax {
		t.Errorf("%d operations are kept, with %d of the oldest, which still run", len(all.list), len(all.of("a")))
	}
}
