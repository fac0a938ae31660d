package opstest

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

func TestKillWhileALostLogIsCopiedLeavesNoPartialLog(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	s.run("topic create t -p 1 --config segment.bytes=1048576", "")
	for range 10 {
		s.produceLarge(s.client(), "t", 1000)
	}
	must(t, n.Stop())
	files := segmentFiles(t, "t", n.DataDir)
	removeSegment(t, files, len(files)-1, ".log")
	must(t, s.Start(t.Context()))
	s.awaitLossyFix("logs-lost")
	logs := func() []string {
		found, _ := filepath.Glob(filepath.Join(n.DataDir, "logs", strings.Repeat("?", 32)))
		return found
	}
	before, argv := logs(), s.argv("cluster accept-loss --yes")
	accept := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	must(t, accept.Start())
	var partial string
	for deadline, ticks := time.Now().Add(devcluster.Timeout), time.Tick(time.Millisecond); partial == ""; <-ticks {
		for _, dir := range logs() {
			if segments, _ := filepath.Glob(filepath.Join(dir, "*.log")); len(segments) > 1 && !slices.Contains(before, dir) {
				partial = dir
			}
		}
		if time.Now().After(deadline) {
			t.Fatal("no copy was begun")
		}
	}
	n.Kill()
	_, _ = accept.Process.Kill(), accept.Wait()
	if segments, _ := filepath.Glob(filepath.Join(partial, "*.log")); len(segments) >= len(files)-1 {
		const tooFast = "the copy may have ended before the kill; this runs on a machine with a slower disk"
		t.Skip(tooFast)
	}
	mark, err := os.ReadFile(filepath.Join(partial, "unfinished"))
	must(t, errors.Join(err, s.Start(t.Context())))
	if status, _ := s.exec(s.argv("cluster status")); strings.Contains(status, "no metadata lists") || !slices.Equal(logs(), before) {
		t.Fatalf("the partial log %s is kept:\n%s", partial, status)
	}

	backup := n.DataDir + ".metadata"
	must(t, n.Stop())
	stored, err := os.ReadFile(filepath.Join(n.DataDir, "metadata.db"))
	must(t, errors.Join(err, os.WriteFile(backup, stored, 0o600), s.Start(t.Context())))
	s.run("cluster accept-loss --yes", "Brought back")
	s.produceToEach("t", 1, "last")
	inUse := slices.DeleteFunc(logs(), func(dir string) bool { return slices.Contains(before, dir) })[0]
	if _, err := os.Stat(filepath.Join(inUse, "unfinished")); err == nil {
		t.Fatal("a log in use is marked as unfinished")
	}

	// A restore brings the mark back, and a later one the metadata from before the acceptance.
	must(t, errors.Join(n.Stop(), os.WriteFile(filepath.Join(inUse, "unfinished"), mark, 0o600), s.Start(t.Context())))
	must(t, errors.Join(n.Stop(), os.Rename(backup, filepath.Join(n.DataDir, "metadata.db")), s.Start(t.Context())))
	if !slices.Contains(logs(), inUse) {
		t.Error("a log with new records was removed")
	}
	must(t, errors.Join(n.Stop(), os.WriteFile(filepath.Join(inUse, "unfinished"), slices.Repeat([]byte{1}, len(mark)), 0o600), s.Start(t.Context())))
	if !slices.Contains(logs(), inUse) {
		t.Error("a copy was removed although the metadata does not list its source")
	}
}
