package clusterview

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ringlog/admin/health"
)

// Release 6d14751 sends no facts. That must not read as healthy.
func TestReportOfAnOlderReleaseIsPartial(t *testing.T) {
	for report, want := range map[string]string{
		`{"healthy":true,"health":"serving"}`:                        "[health-unknown]",
		`{"health":"stopping"}`:                                      "[broker-unhealthy health-unknown]",
		`{"poisoned_logs":1,"disks":[{"path":"/a","state":"full"}]}`: "[logs-failed disk-full health-unknown]",
		`{"healthy":true,"facts":{}}`:                                "[]",
	} {
		var b Broker
		if err := json.Unmarshal([]byte(report), &b); err != nil {
			t.Fatal(err)
		}
		var kinds []health.Kind
		for _, p := range health.Judge(health.Facts{Brokers: []health.Broker{b.HealthFacts()}}) {
			kinds = append(kinds, p.Kind)
		}
		if fmt.Sprint(kinds) != want {
			t.Errorf("%s: %v, want %s", report, kinds, want)
		}
	}
}

func TestWarningOfAnOlderReleaseIsKept(t *testing.T) {
	b := Broker{Healthy: true, Health: "serving; 2 stored range(s) are damaged and not served"}
	if found := health.Judge(health.Facts{Brokers: []health.Broker{b.HealthFacts()}}); len(found) != 1 || !strings.HasSuffix(found[0].Summary, b.Health) {
		t.Errorf("%+v", found)
	}
}
