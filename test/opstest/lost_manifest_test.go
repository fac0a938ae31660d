package opstest

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLastCopyIsServedWithoutItsManifest(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.fillSegments("single", "--replication-factor 1")
	s.fillSegments("triple", "")
	must(t, s.AwaitInSync(t.Context()))
	s.Kill()
	for _, n := range s.Nodes {
		for _, topic := range []string{"single", "triple"} {
			if files := segmentFiles(t, topic, n.DataDir); len(files) > 0 {
				must(t, os.WriteFile(filepath.Join(filepath.Dir(files[0]), "log.meta"), []byte("garbage"), 0o644))
			}
		}
	}
	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.expectRecords("single", fourSegments)
	s.expectRecords("triple", fourSegments)
}
