package tiertest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestStatusFailsFromAMetadataResetUntilTheStoreIsTaken(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, startDirectory(t), 1, tiered...)
	s.produce(3 * perSegment)
	s.awaitRemote()
	s.single.Stop()
	dir := s.single.DataDirectory
	check(t, os.Remove(filepath.Join(dir, "metadata.db")))
	_, err := s.cli("cluster", "metadata", "reset", "--data-dir", dir, "--yes")
	check(t, err)

	s.single = ringlogtest.Start(t, ringlogtest.Options{DataDirectory: dir, Flags: []string{"--set", "ringlog.remote.url=" + s.store.config.URL}})
	s.brokers, s.adminAPI = []string{s.single.Address}, s.single.AdminAddress
	_, err = s.cli("cluster", "logs", "adopt", "--all")
	check(t, err)
	s.await("the remedy", func() (bool, any) {
		output, err := s.cli("cluster", "status")
		if err == nil {
			t.Fatalf("status succeeded:\n%s", output)
		}
		return strings.Contains(output, "`ringlog tier take`"), output
	})
	check(t, s.take())
	s.awaitProblem("records that no topic serves")
}
