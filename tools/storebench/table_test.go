package main

import (
	"strings"
	"testing"
	"time"
)

func TestTable(t *testing.T) {
	systems := []system{{name: "store", kind: kindStore}, {name: "a", kind: kindWAL}, {name: "b", kind: kindWAL}, {name: "kv", kind: kindKeyValue}}
	workloads := []workload{{name: "w"}}
	results := []result{{System: "store", Workload: "other", RecordsPerSecond: 1}}
	for name, rates := range map[string][]float64{"store": {900, 500, 600}, "a": {100}, "b": {300, 100}, "kv": {800}} {
		for i, rate := range rates {
			results = append(results, result{System: name, Workload: "w", RecordsPerSecond: rate, P99: time.Duration(i+1) * time.Millisecond})
		}
	}
	want := `| Workload | store | a | b | kv | store / best peer | store / better WAL |
|---|--:|--:|--:|--:|--:|--:|
| w | 600 (500–900), 2 ms | 100 (100–100), 1 ms | 200 (100–300), 1.5 ms | 800 (800–800), 1 ms | 0.75 | 3.00 |

` + legend + "\n"
	if got := table(systems, workloads, results); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := table(systems[:1], workloads, results); !strings.Contains(got, "ms | – | – |") {
		t.Errorf("a table without peers has ratios:\n%s", got)
	}
}
