package loopdev

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCgroupV2(t *testing.T) {
	root := t.TempDir()
	if _, err := findController(root); err == nil {
		t.Error("found a controller in an empty directory")
	}
	with := func(enabled string) (controller, error) {
		if err := os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte(enabled), 0o600); err != nil {
			t.Fatal(err)
		}
		return findController(root)
	}
	if _, err := with("cpu memory\n"); err == nil || !strings.Contains(err.Error(), "echo +io") {
		t.Errorf("without the io controller: %v", err)
	}
	c, err := with("cpu io\n")
	if got := c.rules("7:3", Spec{OperationsPerSecond: 3000})["io.max"]; got != "7:3 rbps=max wbps=max riops=3000 wiops=3000" {
		t.Errorf("io.max is %q: %v", got, err)
	}
}
