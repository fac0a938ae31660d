package niclab

import (
	"slices"
	"strings"
	"testing"

	"ringlog/perf/lab"
)

func TestUnknownLimitComesWithItsReason(t *testing.T) {
	var report Report
	for _, limit := range []lab.Limit{lab.LimitLink, lab.LimitUnknown} {
		verdict := lab.RunVerdict{Limit: limit, Evidence: []string{"no CPU was spare"}, Next: "Stop other processes."}
		report.Rows = append(report.Rows, result{Gbps: 10, Rounds: []round{{Limiting: verdict}}})
	}
	lines := report.Remarks()
	if len(lines) != 1 || !strings.Contains(lines[0], "10 Gbps") || !strings.HasSuffix(lines[0], ": no CPU was spare. Stop other processes.") {
		t.Fatalf("%q", lines)
	}
	if text := report.Page().Sections[0].Text; !slices.Contains(text, lines[0]) {
		t.Errorf("the page has %q", text)
	}
}
