package consoletest

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"ringlog/admin/health"
)

// TestVerdictsAreTrue checks what the console and the commands claim about a cluster, and follows their remedies.
func TestVerdictsAreTrue(t *testing.T) {
	t.Parallel()
	s, b := startSite(t, "auto.leader.rebalance.enable=false"), startBrowser(t)
	b.tolerated = "Failed to load resource"
	step := func(name string, run func(*browser)) {
		t.Run(name, func(t *testing.T) {
			s.t, b.t = t, t
			run(b)
		})
	}
	step("throttles", s.testThrottles)
	step("differing retention", s.testDifferingRetention)
	step("last copies", s.testLastCopies)
	step("stopped broker", s.testStoppedBroker)
}

func (s *site) expectOutput(line string, texts ...string) {
	s.t.Helper()
	output := s.command(line)
	for _, text := range texts {
		if !strings.Contains(output, text) {
			s.t.Errorf("%s: %q is missing in %s", line, text, output)
		}
	}
}

// expectThrottle waits until the form for a move reports the throttle, or none for "".
func (s *site) expectThrottle(b *browser, want string) {
	s.t.Helper()
	awaitSlowly(s.t, "the throttle "+want, func() error {
		b.open(s.ui("move-partition"))
		if got := b.value("document.querySelector('main form .notice')?.innerText ?? ''"); got != want {
			return fmt.Errorf("the form says %q", got)
		}
		return nil
	})
}

func (s *site) testThrottles(b *browser) {
	s.command(`ringlog topic create first second --partitions 1 --replication-factor 1
		for topic in first second; do head -c 3000000 /dev/urandom | base64 -w 10000 | ringlog produce $topic; done`)
	run := func(parameters, throttle string) {
		b.visit(s.ui("rebalance?replicas=2&"+parameters), throttle)
		b.click("Run this plan")
	}
	run("topic=first&throttle=10", "The throttle is 10 bytes/s per broker.")
	s.expectThrottle(b, "A throttle of 10 bytes/s per broker is set for replicas of first.")

	const rejection = "topic first is throttled to 10 bytes/s"
	b.visit(s.ui("rebalance?topic=second&replicas=2&throttle=50MiB"), rejection)
	s.expectOutput("! ringlog cluster balance --topic second --replication-factor 2 --throttle 50MiB --execute", rejection)
	s.expectOutput("ringlog cluster balance --topic second --replication-factor 2", "The throttle is 10 bytes/s per broker.")
	b.visit(s.ui("rebalance?topic=first&throttle=50MiB"), "50 MiB/s per broker, which replaces the 10 bytes/s of the moves in progress")
	run("topic=second", "The throttle is 10 bytes/s per broker.")
	s.expectThrottle(b, "A throttle of 10 bytes/s per broker is set for replicas of first, second.")
	b.visit(s.ui("reassignments"), "first-0", "second-0", "A throttle of")
	b.sound()

	// Without the operations, which remove the throttle at their end, that is up to the cancellation.
	var operations struct{ Rows []struct{ ID string } }
	must(s.t, s.get(0, "operations", &operations))
	if len(operations.Rows) != 2 {
		s.t.Fatalf("the operations are %+v", operations)
	}
	for _, operation := range operations.Rows {
		b.open(s.ui("operation?id=" + operation.ID))
		b.click("Stop")
	}
	s.command("ringlog cluster move first --partition 0 --cancel")
	s.expectThrottle(b, "A throttle of 10 bytes/s per broker is set for replicas of second.")
	b.open(s.ui("cancel-reassignments?topic=second&partition=0"))
	b.click("Cancel this move")
	s.expectThrottle(b, "")
	if settings := s.command("ringlog config list broker all"); strings.Contains(settings, "throttled") {
		s.t.Errorf("the rate stays: %s", settings)
	}
	s.command("ringlog topic delete first second --yes")
}

// testDifferingRetention runs the first remedy of the page.
func (s *site) testDifferingRetention(b *browser) {
	s.command("ringlog config set broker 2 log.retention.ms=1209600000")
	b.visit(s.ui("overview"), "keeps data longer than its own settings say", "Brokers differ: retention.ms")
	remedy := b.value("document.querySelector('.problems code').innerText")
	if first := regexp.MustCompile("`(ringlog .*?)`").FindStringSubmatch(s.command("ringlog cluster status || true")); first == nil || first[1] != remedy {
		s.t.Errorf("the page recommends %q, and the command %q", remedy, first)
	}
	s.command(strings.Replace(remedy, "NAME=VALUE", "log.retention.ms=1209600000", 1) + " --yes")
	b.visit(s.ui("overview"), "No problems")
}

// testLastCopies leaves the last broker down.
func (s *site) testLastCopies(b *browser) {
	const fix = "give it empty data directories"
	expect := func(losesData bool) {
		s.t.Helper()
		badge := map[bool]string{true: "loses data", false: "loses nothing"}[losesData]
		awaitSlowly(s.t, badge, func() error {
			b.open(s.ui("overview"))
			if got := b.value(`[...document.querySelectorAll('.fixes li')].filter(e => e.textContent.includes('` + fix + `')).map(e => e.querySelector('.badge').textContent).join()`); got != badge {
				return fmt.Errorf("the page says %q", got)
			}
			var status struct{ Findings []health.Problem }
			output := s.command("ringlog cluster status --json 2>/dev/null || true")
			if err := json.Unmarshal([]byte(output), &status); err != nil {
				return err
			}
			for _, problem := range status.Findings {
				for _, f := range problem.Fixes {
					if strings.Contains(f.String(), fix) && f.LosesData == losesData {
						return nil
					}
				}
			}
			return fmt.Errorf("the command says %s", output)
		})
	}
	s.create("replicated", 1, nil)
	s.command("ringlog topic create lonely --partitions 1 --replication-factor 1; ringlog cluster move lonely --partition 0 --to 3; echo only | ringlog produce lonely")
	s.Nodes[2].Kill()
	expect(true)
	s.await("the deletion", func() error {
		_, err := s.admin.DeleteTopic(s.t.Context(), "lonely")
		return err
	})
	expect(false)
}

func (s *site) testStoppedBroker(b *browser) {
	const goodVerdicts = `[...document.querySelectorAll('main .good')].filter(e => e.checkVisibility({visibilityProperty: true})).length`
	must(s.t, s.Nodes[2].Start(s.t.Context()))
	for page, verdict := range map[string]string{"overview": "No problems", "topics": "in sync"} {
		b.visit(s.ui(page), verdict)
		b.await(goodVerdicts + " > 0")
		s.Nodes[0].Kill()
		b.value("refresh(true), 0") // as the timer does
		b.expect("Broker 1 does not respond", " UTC")
		if b.value(goodVerdicts) != "0" || b.value(showing([]string{verdict})) == "true" {
			s.t.Errorf("%s still shows a good verdict: %s", page, b.value("document.body.innerText"))
		}
		must(s.t, s.Nodes[0].Start(s.t.Context()))
		b.await("document.querySelector('#stale').hidden && " + goodVerdicts + " > 0")
	}
}
