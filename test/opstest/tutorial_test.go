package opstest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

// tutorialStep matches a block of commands, and the block of output that may follow it.
var tutorialStep = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:```text\n(.*?)```\n)?")

// TestTutorial runs the page's commands in one shell, on free ports, and looks for each line of output that it shows.
func TestTutorial(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guide/tutorial.md")
	must(t, err)
	const separator, pageBasePort = "--- next step\n", 9092
	steps, script := tutorialStep.FindAllStringSubmatch(string(page), -1), "set -eo pipefail\n"
	if len(steps) == 0 {
		t.Fatal("the tutorial has no commands")
	}
	if rest := tutorialStep.ReplaceAllString(string(page), ""); strings.Contains(rest, "```") {
		t.Fatal("the tutorial has a block that is neither sh nor the text directly after one")
	}
	for _, step := range steps {
		script += step[1] + "echo " + separator
	}
	base := ringlogtest.ClusterPorts(t)
	script = regexp.MustCompile(`\b9[01]\d\d\b`).ReplaceAllStringFunc(script, func(text string) string {
		port, _ := strconv.Atoi(text)
		return fmt.Sprint(base + port - pageBasePort)
	})

	bin := t.TempDir()
	must(t, os.Symlink(ringlogtest.Binary(t), filepath.Join(bin, "ringlog")))
	ctx, cancel := context.WithTimeout(t.Context(), 2*devcluster.Timeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-c", "trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n"+script)
	shell.Dir, shell.Env = t.TempDir(), []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
	shell.Cancel = func() error { return shell.Process.Signal(syscall.SIGTERM) }
	output, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
	printed := strings.Split(string(output), separator)
	for i, step := range steps {
		for line := range strings.Lines(step[2]) {
			pattern := strings.NewReplacer("… ", ".*", " …", ".*", " ", " +").Replace(regexp.QuoteMeta(strings.TrimSpace(line)))
			if !regexp.MustCompile("(?m)^" + pattern + "$").MatchString(printed[i]) {
				t.Errorf("%sdid not print %q:\n%s", step[1], line, printed[i])
			}
		}
	}
}
