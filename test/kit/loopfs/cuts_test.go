package loopfs

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestRequestedCutsAreNeverSkipped(t *testing.T) {
	for name, test := range map[string]struct{ flag, soak, want string }{
		"requested": {"-cuts=1", "", "--- FAIL: TestCutKeepsOnlyWhatWasDurable/ext4-cache "},
		"soak tier": {"-test.count=1", "1", "--- SKIP: TestCutKeepsOnlyWhatWasDurable/ext4-cache "},
	} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^TestCutKeepsOnlyWhatWasDurable$", test.flag)
		child.Env = append(os.Environ(), "RINGLOG_SOAK="+test.soak, "PATH="+t.TempDir()) // it finds no mkfs
		if output, err := child.CombinedOutput(); !strings.Contains(string(output), test.want) {
			t.Errorf("%s: want %q, got %v:\n%s", name, test.want, err, output)
		}
	}
}
