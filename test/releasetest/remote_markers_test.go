package releasetest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The fixtures have every kind of object that a later release leaves next to the claim.
func TestLevel2ReleaseIgnoresHoldsAndMarkers(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	var flags []string
	for _, setting := range tiering(store) {
		flags = append(flags, "--set", setting)
	}
	old := installAt(t, releasedBinary(t, lastAtLevel2), "", flags...)
	old.Restart()
	admin := kadm.NewClient(old.connect())
	cluster, err := admin.BrokerMetadata(t.Context())
	must(t, err)
	owner := filepath.Join(store, cluster.Cluster, "owner")
	for _, fixture := range []string{"hold-1", "markers-1"} {
		must(t, os.CopyFS(owner, os.DirFS(filepath.Join(moduleRoot, "broker/tier/testdata", fixture, "c/owner"))))
	}
	added, err := os.ReadDir(owner)
	must(t, err)

	old.client("", createArchive+" --replication-factor 1")
	old.client("remote\n", "produce archive")
	awaitRemoteOnly(t, admin, 1)
	old.awaitOutput("consume archive --until end", true, "remote")
	old.client("", "topic delete archive --yes")
	await(t, "the deletion of the segments", func(context.Context) error {
		if left, _ := filepath.Glob(filepath.Join(store, "*/*/*/*.segment")); len(left) > 0 {
			return fmt.Errorf("%v are left", left)
		}
		return nil
	})
	for _, object := range added {
		_, err := os.Stat(filepath.Join(owner, object.Name()))
		must(t, err)
	}
}
