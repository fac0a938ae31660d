package server

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"ringlog/internal/base/limits"
)

func TestLimitsAreExportedAndDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/operating/limits.md")
	mustSucceed(t, err)
	for limit := range limits.All {
		limit.Count()
	}
	families, err := start(t, testConfig(t, t.TempDir())).registry.Gather()
	mustSucceed(t, err)
	totals := map[string]float64{}
	for _, family := range families {
		if family.GetName() == "ringlog_limit_reached_total" {
			for _, series := range family.GetMetric() {
				totals[series.GetLabel()[0].GetValue()] = series.GetCounter().GetValue()
			}
		}
	}
	for limit := range limits.All {
		if totals[limit.String()] == 0 {
			t.Errorf("limit %q is not exported", limit)
		}
		if !bytes.Contains(page, fmt.Appendf(nil, "`limit=%q`", limit)) {
			t.Errorf("docs/operating/limits.md has no row for limit %q", limit)
		}
	}
}
