package server

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"ringlog/internal/adminwire"
)

func TestStartupWaitIsAnErrorOnlyOnceDNSMustBeCurrent(t *testing.T) {
	for _, c := range []struct {
		advertised, peer string
		waited           time.Duration
		isError          bool
	}{
		{"a.invalid:9093", "b.invalid:9093", 70 * time.Second, false},
		{"a.invalid:9093", "127.0.0.2:9093", 70 * time.Second, false},
		{"127.0.0.1:9093", "b.invalid:9093", 70 * time.Second, false},
		{"a.invalid:9093", "b.invalid:9093", staleNamesTimeout, true},
		{"localhost:9093", "[::1]:9094", 10 * time.Second, true},
	} {
		config, err := Sources{Overrides: []string{"data-dir=" + t.TempDir(), "peer-advertise=" + c.advertised, "peers=1@" + c.advertised + ",2@" + c.peer}}.Load()
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		resolved, err := config.resolve()
		if err != nil {
			t.Fatal(err)
		}
		s := &Server{config: resolved}
		g := &metadataGuard{config: resolved, life: &s.lifetime, found: &s.found}
		g.found.empty, g.wait.since = true, time.Now().Add(-c.waited)
		g.wait.current.Store(new(adminwire.StartupWait)) // its listeners count as open
		g.noteWait(&adminwire.StartupWait{NodeID: 1, Silent: []string{c.peer}})
		if strings.Contains(log.String(), "level=ERROR") != c.isError || g.wait.current.Load().Recent == c.isError {
			t.Errorf("%+v: reports %+v and logs %q", c, g.wait.current.Load(), &log)
		}
	}
}
