package charttest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"ringlog/test/kit/kubenode"
)

const (
	root         = "../../"
	chart        = root + "tools/packaging/helm/ringlog/"
	manifestPath = root + "tools/packaging/kubernetes.yaml"
	releasedPath = "testdata/released.yaml" // the manifest of release 6d14751
	tools        = root + "bin/chart/"

	needsTools = "needs tools/install-chart-tools.sh; runs in `make deploy-test`"
)

func TestMain(m *testing.M) {
	kubenode.Isolate(tools)
	_ = flag.Set("test.parallel", "6") // the tests mostly wait; the command line can still override it
	os.Exit(m.Run())
}

func useTools(t *testing.T) {
	if os.Getenv("RINGLOG_DEPLOY") == "" {
		t.Skip(needsTools)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// run runs a tool without the user's Kubernetes configuration.
func run(t *testing.T, input, tool string, args ...string) (string, error) {
	var stderr strings.Builder
	command := exec.CommandContext(t.Context(), tools+tool, args...)
	command.Env = []string{"HOME=" + t.TempDir()}
	command.Stdin, command.Stderr = strings.NewReader(input), &stderr
	output, err := command.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", tool, err, output, &stderr)
	}
	return string(output), err
}

func profile(name string) string { return "--values=" + chart + "ci/" + name + "-values.yaml" }

func template(t *testing.T, values string, args ...string) (string, error) {
	return run(t, values, "helm", append(append([]string{"template", "ringlog", chart, "--namespace=test", "--kube-version=1.35.0"}, args...), "--values=-")...)
}

func render(t *testing.T, args ...string) string {
	t.Helper()
	text, err := template(t, "", args...)
	must(t, err)
	return text
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("want an error with %q, got %v", text, err)
	}
}

func await(t *testing.T, check func() error) {
	t.Helper()
	must(t, kubenode.Await(check))
}
