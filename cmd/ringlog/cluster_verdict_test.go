package main

import (
	"testing"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/health"
)

func TestClusterVerdictNamesLimits(t *testing.T) {
	near, reached := health.Problem{Kind: health.LimitNear, Severity: health.Warning}, health.Problem{Kind: health.LimitReached, Severity: health.Critical}
	for want, status := range map[string]clusterstatus.Status{
		"healthy":                         {Healthy: true},
		"close to a limit":                {Healthy: true, Findings: []health.Problem{near}},
		"at a limit that affects clients": {Healthy: true, Findings: []health.Problem{reached, near}},
		"unhealthy":                       {Findings: []health.Problem{reached}},
	} {
		if got := clusterVerdict(status); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
