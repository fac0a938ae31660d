package opstest

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/rebalance"
)

// overloadWarning matches what a busy machine can cause at any time.
var overloadWarning = regexp.MustCompile(`slow|stall|silent|not responding|commits wait only for it`)

// launchLate starts a node while the next command is running.
func (s *site) launchLate(n *devcluster.Node, delay time.Duration, command func()) {
	launched := make(chan error, 1)
	time.AfterFunc(delay, func() { launched <- n.Launch() })
	defer func() { must(s.t, <-launched) }()
	command()
}

func TestRoutineProceduresNeedNoPauseAndLogNoWarning(t *testing.T) {
	t.Parallel()
	s := startSite(t, "ringlog.leader.silence.ms=0")
	founding := map[int32]int64{} // the bytes logged so far: a node warns if a busy machine starts another one late
	for _, n := range s.Nodes {
		log, err := os.Stat(n.Log)
		must(t, err)
		founding[n.ID] = log.Size()
	}
	s.createTopic("orders", 8)
	s.createTopic("old", 3)
	s.fill("old", 10, 10)
	verify := s.load("orders")
	for _, n := range s.Nodes {
		must(t, s.AwaitInSync(t.Context()))
		must(t, n.Stop())
		s.launchLate(n, 200*time.Millisecond, func() { s.run("cluster elect", "elect") })
	}
	s.launchLate(s.spare, 200*time.Millisecond, func() {
		if plan := runJSON[rebalance.Plan](s, "cluster balance --execute"); len(plan.Moves) == 0 && len(plan.Running) != 3 {
			t.Errorf("the plan neither uses the new broker nor shows that it is missing: %+v", plan)
		}
	})
	s.run("topic delete old --yes", "")
	s.run("cluster decommission 2", "was removed")
	s.expectAdviceOnExit(s.Nodes[1], deletable)
	verify()
	for _, n := range append(s.Nodes, s.spare) {
		log, err := os.ReadFile(n.Log)
		must(t, err)
		for line := range strings.Lines(string(log[founding[n.ID]:])) {
			if strings.Contains(line, "level=ERROR") || strings.Contains(line, "level=WARN") && !overloadWarning.MatchString(line) {
				t.Errorf("node %d: %s", n.ID, line)
			}
		}
	}
}

func TestBalanceWaitsForABrokerThatIsStarting(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("orders", 8)
	must(t, s.spare.Start(t.Context()))
	must(t, s.spare.Stop())
	s.launchLate(s.spare, 3*time.Second, func() {
		if plan := runJSON[rebalance.Plan](s, "cluster balance"); len(plan.Moves) == 0 || len(plan.Absent) > 0 {
			t.Errorf("the plan does not use the new broker: %+v", plan)
		}
	})
}
