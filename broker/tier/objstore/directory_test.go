package objstore

import (
	"os"
	"slices"
	"testing"
	"testing/fstest"
)

func TestDirectoryListsNoSnapshots(t *testing.T) {
	d := &directory{root: t.TempDir()}
	if err := os.CopyFS(d.root, fstest.MapFS{"c/t/0/a": {}, "c/.snapshot/hourly/t/0/a": {}, "c/t/0/.snapshot/hourly/a": {}}); err != nil {
		t.Fatal(err)
	}
	if got, err := d.List(t.Context(), "c/"); err != nil || !slices.Equal(got, []Object{{Key: "c/t/0/a"}}) {
		t.Errorf("%v, %v", got, err)
	}
}
