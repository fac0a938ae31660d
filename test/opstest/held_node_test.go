package opstest

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// expectDeletionsWait checks the restored brokers while another node is held.
func (s *restoreSite) expectDeletionsWait() {
	s.eventually("cluster expiry --json", `"metadata-conflict"`)
	awaitProbe(s.t.(*testing.T), s.Nodes[0], "/ui/overview", 200, heldSummary)
	s.eventually("cluster logs adopt later", "keep or discard it first")
}

// killDuringStartup kills a node later and later, until one startup has completed.
func (s *restoreSite) killDuringStartup(n *devcluster.Node) {
	for delay := 10 * time.Millisecond; ; delay += delay / 3 {
		must(s.t, n.Launch())
		ctx, cancel := context.WithTimeout(s.t.Context(), delay)
		ready := devcluster.Await(ctx, "startup", func(context.Context) error { return checkProbe(n, "/readyz", 200, "") }) == nil
		cancel()
		if n.Kill(); ready {
			return
		}
		if delay > devcluster.Timeout {
			s.t.Fatalf("node %d does not start after it was killed", n.ID)
		}
	}
}

func TestDiscardSurvivesKills(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t)
	s.restoreAll()
	held := s.Nodes[2]
	must(t, held.Launch())
	commands := s.awaitConflict(held)
	s.Kill()
	must(t, held.Launch()) // no quorum can show it the conflict again
	awaitProbe(t, held, "/readyz", 503, heldSummary)
	s.startLed(s.Nodes[:2]...)
	held.Kill()
	s.remedy(commands, "cluster metadata discard")
	s.killDuringStartup(held)
	must(t, held.Start(t.Context()))
	s.run("cluster logs adopt later", "Adopted as topic later") // after a kill the log may count as unexplained, which fails status
	s.expect(s.written)
}

func TestKeepingSurvivesKills(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t)
	s.restoreAll()
	held := s.Nodes[2]
	must(t, held.Launch())
	s.awaitConflict(held)
	s.Kill()
	for delay, argv := time.Millisecond, s.recoverArgv(held, "--yes"); ; delay += delay / 4 {
		ctx, cancel := context.WithTimeout(t.Context(), delay)
		output, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
		killed := ctx.Err() != nil
		if cancel(); err == nil || strings.Contains(string(output), "already recovered") {
			break
		} else if !killed {
			t.Fatalf("recover: %v\n%s", err, output)
		}
	}
	s.killDuringStartup(held)
	must(t, held.Start(t.Context()))
	for _, n := range s.Nodes[:2] {
		s.recover(n, "--join")
		s.killDuringStartup(n)
		must(t, n.Start(t.Context()))
	}
	s.expect(s.written)
	s.run("topic describe later", "later")
}
