package server

import (
	"log/slog"
	"strings"
	"testing"

	"ringlog/engine"
)

func TestRecoveryWarnsOnlyOfAPossibleLoss(t *testing.T) {
	interrupted := engine.Recovered{Witnessed: true, SetAside: true}
	for _, c := range []struct {
		outcome recoveryOutcome
		level   string
	}{
		{recoveryOutcome{}, "INFO"},
		{recoveryOutcome{Recovered: engine.Recovered{Witnessed: true}}, "INFO"},
		{recoveryOutcome{Recovered: interrupted}, "INFO"},
		{recoveryOutcome{Recovered: engine.Recovered{Witnessed: true, SetAside: true, Suspicious: true}}, "WARN"},
		{recoveryOutcome{Recovered: interrupted, relaxed: true}, "WARN"},
		{recoveryOutcome{Recovered: interrupted, damaged: true}, "WARN"},
		{recoveryOutcome{Recovered: interrupted, diskOffline: true}, "WARN"},
	} {
		var log strings.Builder
		if c.outcome.report(slog.New(slog.NewTextHandler(&log, nil))); !strings.Contains(log.String(), "level="+c.level) {
			t.Errorf("%+v: want %s, got %s", c.outcome, c.level, &log)
		}
	}
}
