package opstest

// These tests follow the guide as a reader does: page after page, in one shell. What they do with a block of code
// depends on its language:
//
//   - sh: run it. Every command must succeed.
//   - text, directly after sh: look for each line in the output. "…" matches anything.
//   - any language, after a paragraph that ends with "save this as `NAME`:": write it to that file.
//
// Indented blocks are not run. They build and install packages and images, which package deploytest covers.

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
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const needsHosts = "the guide's hosts need root, namespaces, overlayfs, ip, curl and openssl; run it as root on Linux"

var (
	guideEntry = regexp.MustCompile(`(?m)^\d+\. \[.*?\]\(guide/(.*?)\)`)
	// guideBlock matches the name of a file to save, and a block's indentation, language, code and expected output.
	guideBlock = regexp.MustCompile("(?ms)(?:[Ss]ave\\sthis\\sas\\s`([^`]+)`:\n\n)?^( *)```(\\w+)\n(.*?)^ *```\n(?:```text\n(.*?)```\n)?")
)

// guideStep is a block of commands to run, or a file to save.
type guideStep struct {
	page   string
	code   string
	file   string // empty for commands
	output string
}

// guidePages returns the guide's pages in the order of the manual's index.
func guidePages(t *testing.T) (pages []string) {
	index, err := os.ReadFile("../../docs/README.md")
	must(t, err)
	for _, entry := range guideEntry.FindAllStringSubmatch(string(index), -1) {
		pages = append(pages, entry[1])
	}
	return pages
}

func readSteps(t *testing.T, pages ...string) (steps []guideStep) {
	for _, page := range pages {
		for _, block := range guideBlock.FindAllStringSubmatch(readPage(t, page), -1) {
			file, indent, language, code, output := block[1], block[2], block[3], block[4], block[5]
			code = strings.ReplaceAll("\n"+code, "\n"+indent, "\n")[1:]
			switch {
			case file != "" || language == "sh":
				steps = append(steps, guideStep{page: page, code: code, file: file, output: output})
			case language != "text" && !strings.HasPrefix(code, "clusters="): // MirrorMaker's file needs Kafka
				t.Errorf("%s: this block is neither run nor saved:\n%s", page, code)
			}
		}
	}
	if len(steps) == 0 {
		t.Fatalf("%v have no commands", pages)
	}
	return steps
}

const stepSeparator = "--- next step\n"

// guidePrelude stops the script's background jobs at its end, and fails a step that polls for more than three minutes.
const guidePrelude = `trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
set -eo pipefail
sleep() { ((++polls <= 180)) || exit 1; command sleep "$@"; }
`

func guideScript(steps []guideStep) string {
	var script strings.Builder
	script.WriteString(guidePrelude)
	for _, step := range steps {
		if step.file != "" {
			fmt.Fprintf(&script, "cat >%s <<'END OF FILE'\n%sEND OF FILE\n", step.file, step.code)
		} else {
			script.WriteString(step.code)
		}
		script.WriteString("polls=0; echo " + stepSeparator)
	}
	return script.String()
}

// followSteps runs a shell that executes the steps, and compares what each prints with the page.
func followSteps(t *testing.T, shell *exec.Cmd, steps []guideStep) {
	output, err := shell.CombinedOutput()
	printed := strings.Split(string(output), stepSeparator)
	for i, step := range steps[:min(len(steps), len(printed))] {
		if step.file == "" {
			t.Logf("%s:\n%s\n%s", step.page, step.code, printed[i])
		}
		if i == len(printed)-1 {
			t.Fatalf("%s: the last step above did not finish: %v", step.page, err)
		}
		for line := range strings.Lines(step.output) {
			if !shownLine(line).MatchString(printed[i]) {
				t.Errorf("%s: the step above did not print %q", step.page, line)
			}
		}
	}
	must(t, err)
}

// shownLine matches a line of output as a page shows it. A benchmark may miss its target, because the machine is busy.
func shownLine(line string) *regexp.Regexp {
	wildcards := strings.NewReplacer(" … ", ".*", "… ", ".*", " …", ".*", "…", ".*", " ", " +", "SUSTAINED", "(SUSTAINED|NOT SUSTAINED|OVER THE P99 BOUND)")
	return regexp.MustCompile(`(?m)^\s*` + wildcards.Replace(regexp.QuoteMeta(strings.TrimSpace(line))) + "$")
}

// TestTutorial runs the first page alone, on free ports.
func TestTutorial(t *testing.T) {
	t.Parallel()
	const pageBasePort = 9092
	steps, base := readSteps(t, "tutorial.md"), ringlogtest.ClusterPorts(t)
	script := regexp.MustCompile(`\b9[01]\d\d\b`).ReplaceAllStringFunc(guideScript(steps), func(text string) string {
		port, _ := strconv.Atoi(text)
		return fmt.Sprint(base + port - pageBasePort)
	})
	bin := t.TempDir()
	must(t, os.Symlink(ringlogtest.Binary(t), filepath.Join(bin, "ringlog")))
	ctx, cancel := context.WithTimeout(t.Context(), 2*devcluster.Timeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-c", script)
	shell.Dir, shell.Env = t.TempDir(), []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
	shell.Cancel = func() error { return shell.Process.Signal(syscall.SIGTERM) }
	followSteps(t, shell, steps)
}

// TestGuide runs every page unchanged, on the hosts that testdata/guide/hosts.sh builds. While you edit a page,
// GUIDE_PAGES can name it and those that it builds on, as in "cluster.md security.md".
func TestGuide(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	hosts, err := filepath.Abs("testdata/guide/hosts.sh")
	must(t, err)
	namespaces := []string{"--net", "--mount", "--pid", "--mount-proc", "--kill-child"}
	probe := "ip link add br0 type bridge && command -v curl openssl setpriv && grep -q overlay /proc/filesystems"
	if exec.Command("unshare", append(namespaces, "sh", "-c", probe)...).Run() != nil {
		t.Skip(needsHosts)
	}
	pages := guidePages(t)
	if selected := os.Getenv("GUIDE_PAGES"); selected != "" {
		pages = strings.Fields(selected)
	}
	steps := readSteps(t, pages...)
	// Once the module is published, the page has "go get". The test still builds against this checkout.
	script := regexp.MustCompile(`go get (\S+)@latest`).ReplaceAllString(guideScript(steps), "go mod edit -require=$1@v0.0.0 -replace=$1=../ringlog")
	// The hosts have no network, so this puts what "go mod tidy" needs into the module cache.
	if output, err := exec.Command("go", "-C", "../../examples", "mod", "tidy", "-diff").CombinedOutput(); err != nil {
		t.Fatalf("go mod tidy in examples: %v\n%s", err, output)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "unshare", append(namespaces, "bash", hosts, ringlogtest.Binary(t), t.TempDir(), script)...)
	followSteps(t, shell, steps)
}

func TestGuidePagesLeadToEachOther(t *testing.T) {
	t.Parallel()
	pages := guidePages(t)
	files, err := filepath.Glob("../../docs/guide/*.md")
	must(t, err)
	if len(files) != len(pages) {
		t.Fatalf("the index lists %v, but the guide has %v", pages, files)
	}
	for i, next := range pages[1:] {
		if !strings.HasSuffix(readPage(t, pages[i]), "]("+next+").\n") {
			t.Errorf("%s does not end with a link to %s", pages[i], next)
		}
	}
	readSteps(t, pages...)
}

// The examples' tests compile and run the shop, so the page must show exactly its files.
func TestGuideShowsTheShopExample(t *testing.T) {
	t.Parallel()
	shown := map[string]string{}
	for _, step := range readSteps(t, "first-service.md") {
		shown[step.file] = step.code
	}
	paths, err := filepath.Glob("../../examples/shop/*.go")
	if err != nil || len(paths) == 0 {
		t.Fatalf("the example is missing: %v", err)
	}
	for _, path := range paths {
		source, err := os.ReadFile(path)
		must(t, err)
		if shown[filepath.Base(path)] != string(source) {
			t.Errorf("first-service.md differs from %s", path)
		}
	}
}
