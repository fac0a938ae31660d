package opstest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestSnapshotDirectoriesAreIgnored(t *testing.T) {
	t.Parallel()
	s, n, dirs := layOutBroker(t, 1, false)
	first, second, foreign := dirs[0]+"a", dirs[0]+"b", dirs[0]+"c"
	snapshots := fstest.MapFS{".snapshot/hourly.0/ringlog.properties": {}, ".zfs/snapshot/a": {}, ".snapshots/1/a": {}, ".snap/a": {}, "lost+found/a": {}}
	for _, dir := range []string{first, second, filepath.Join(second, "logs"), foreign} {
		must(t, os.CopyFS(dir, snapshots))
	}
	must(t, os.WriteFile(filepath.Join(foreign, "notes"), nil, 0o600))
	setDisks(n, first, foreign)
	s.fails(n.Argv, "has notes")
	s.fails([]string{n.Argv[0], "disk", "replace", foreign}, "has notes")

	if output, _ := s.exec([]string{n.Argv[0], "doctor", "--all", "--data-dir", first, "--kafka-addr", n.Kafka, "--admin-addr", "off"}); !strings.Contains(output, first+" is empty") {
		t.Errorf("doctor: %s", output)
	}
	s.onHost("disk", "replace", second)
	setDisks(n, first, second)
	must(t, n.Start(t.Context()))
	s.createTopic("orders", 2)
	s.fill("orders", 4, 1)
	s.run("disk drain "+second, "")
	must(t, n.Stop())
	if output := s.onHost("dump", "--verify", "--data-dir", first); strings.Contains(output, "unrecognized") {
		t.Errorf("dump: %s", output)
	}
	setDisks(n, first)
	must(t, n.Start(t.Context()))
	s.run("cluster status", "healthy") // the drained disk does not count as holding logs
	s.expectRecords("orders", 4)
	for name := range snapshots {
		_, err := os.Stat(filepath.Join(second, "logs", name))
		must(t, err)
	}
}
