package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/internal/base/porttest"
	"ringlog/meta"
)

func TestControllerSettingsAreAnnouncedBeforeFinalization(t *testing.T) {
	t.Parallel()
	const name = "unclean.leader.election.enable"
	ports, dir := porttest.Take(t, 2), directoryAtLevel(t, 2)
	node := func(i int, settings string) *Server {
		return start(t, disksConfig(t, fmt.Sprintf("node.id=%d peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%d %s", i+1, ports[i], ports[0], settings)))
	}
	stop(t, start(t, testConfig(t, dir)))
	s := node(0, "log.dirs="+dir)
	defer stop(t, s)
	defer stop(t, node(1, "process.roles=controller "+name+"=true log.dirs="+t.TempDir()))
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Addr().String()))
	mustSucceed(t, err)
	defer client.Close()
	warnings := func() string {
		status, err := clusterstatus.Fetch(t.Context(), client, time.Minute)
		mustSucceed(t, err)
		return strings.Join(status.FinalizationWarnings(), "\n")
	}
	waitUntil(t, "the setting is announced", func() bool { return strings.Contains(warnings(), "controller 2 sets "+name+"=true") })
	if s.broker.Defaults().Inherited(name) != "" {
		t.Error("the setting is inherited before finalization")
	}
	waitUntil(t, "the upgrade is finalized", func() bool { return s.broker.FinalizeLevel(t.Context(), meta.LevelMax, false) == nil })
	waitUntil(t, "the setting is inherited", func() bool { return s.broker.Defaults().Inherited(name) == "true" })
	if got := warnings(); got != "" {
		t.Errorf("after finalization: %s", got)
	}
}
