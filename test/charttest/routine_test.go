package charttest

import (
	"errors"
	"os/exec"
	"strings"

	"ringlog/test/kit/kubenode"
)

// testSmallNode installs as the manual says. Neither a rollout nor the deletion of all pods may then log an error.
// It keeps the chart's probes, and has the DNS cache that makes a restarted pod hard to find.
func testSmallNode(n namespace) {
	r := newReader(n)
	r.follow("One small node", "helm upgrade")
	old := n.awaitRollout()
	w := n.startWriter(n.client())
	n.checkDoctor()

	must(n.t, n.helm("upgrade", "ringlog", chart, "--values="+r.dir+"/my-values.yaml", `--set=config.num\.partitions=7`))
	n.awaitRollout()
	n.awaitDeleted(old...)
	w.verify()
	n.deletePods()
	n.awaitRollout()
	history := n.History()
	if want := 3 * len(old); len(history) != want {
		n.t.Errorf("found the logs of %d pods, want %d", len(history), want)
	}
	for _, pod := range history {
		n.checkRoutineLog(pod)
	}
}

func (n namespace) checkRoutineLog(pod kubenode.Pod) {
	log := n.Log(pod)
	if starts := strings.Count(log, "msg=ready"); starts != 1 {
		n.t.Errorf("%s logged %d startups, want one:\n%s", pod.Metadata.Name, starts, log)
	}
	for line := range strings.Lines(log) {
		if strings.Contains(line, "ERROR") || strings.Contains(line, "cluster recover") {
			n.t.Errorf("%s logged: %s", pod.Metadata.Name, line)
		}
	}
}

// checkDoctor accepts warnings, which depend on the host.
func (n namespace) checkDoctor() {
	const warningExitCode = 7
	output, err := n.cli("", "doctor")
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.ExitCode() != warningExitCode) {
		n.t.Error(err)
	}
	if !strings.Contains(output, "/var/lib/ringlog") || strings.Contains(output, "/var/lib/ringlog/data") {
		n.t.Errorf("doctor did not check the broker's directory:\n%s", output)
	}
}
