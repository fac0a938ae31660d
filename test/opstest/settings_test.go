package opstest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestStatusReportsDifferingDefaults(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for i, settings := range []string{
		"log.retention.hours=1 log.roll.hours=168",
		"log.retention.ms=3600000 log.flush.interval.messages=1000",
		"log.retention.minutes=30",
	} {
		for setting := range strings.FieldsSeq(settings) {
			s.Nodes[i].Argv = append(s.Nodes[i].Argv, "--set", setting)
		}
	}
	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	output := s.run("cluster status", "retention.ms is 3600000 on broker 1, 3600000 on broker 2, 1800000 on broker 3")
	if !strings.Contains(output, "flush.messages is 1 on broker 1, 1000 on broker 2") || strings.Count(output, "brokers differ") != 2 {
		t.Errorf("want two differences:\n%s", output)
	}
}

func TestMissingLockFileIsNotACleanShutdown(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	const unclean = "the last run did not stop cleanly"
	stopped, killed := s.Nodes[1], s.Nodes[2]
	must(t, stopped.Stop())
	must(t, stopped.Start(t.Context()))
	if strings.Contains(stopped.LogTail(1000), unclean) {
		t.Error("a new directory or a clean shutdown counts as a crash")
	}
	killed.Kill()
	must(t, os.Remove(filepath.Join(killed.DataDir, "ringlog.lock")))
	must(t, killed.Start(t.Context()))
	if !strings.Contains(killed.LogTail(1000), unclean) {
		t.Error("a crash counts as a clean shutdown once the lock file is gone")
	}
}
