package charttest

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const regenerate = "go test ./test/charttest -run Generated -rewrite"

const manifestHeader = `# Three brokers for Kubernetes 1.28 or later; see docs/operating/kubernetes.md. Replace the image with your registry's copy.
# Clients in the same namespace use ringlog:9092. No port is encrypted or authenticated.
# The NetworkPolicy blocks clients in other namespaces, also existing ones: add them to it before you apply this file.
# Generated from helm/ringlog by: ` + regenerate + "\n"

var rewrite = flag.Bool("rewrite", false, "rewrite kubernetes.yaml and the chart's version and monitoring files")

// renderManifest leaves out the namespace and Helm's labels.
func renderManifest(t *testing.T) string {
	return regexp.MustCompile(`(?m)^( *(# Source|namespace|app.kubernetes.io/managed-by|helm.sh/chart): .*)?\n`).ReplaceAllString(render(t), "")
}

// withHeader adds a checksum of the manifest and its sources, which reveals a change to either without Helm.
func withHeader(t *testing.T, manifest string) string {
	sources, err := filepath.Glob(chart + "templates/*")
	must(t, err)
	all := manifest
	for _, path := range append(sources, chart+"values.yaml") {
		all += read(t, path)
	}
	return fmt.Sprintf("%s# Checksum: %x\n%s", manifestHeader, sha256.Sum256([]byte(all)), manifest)
}

// The chart has copies because Helm cannot load it with links that lead nowhere, as they do outside the repository.
func TestGeneratedMonitoringFiles(t *testing.T) {
	for _, name := range []string{"alerts.yaml", "dashboard.json"} {
		path, want := chart+"files/"+name, read(t, root+"monitoring/"+name)
		if *rewrite {
			must(t, os.WriteFile(path, []byte(want), 0o644))
		}
		if read(t, path) != want {
			t.Errorf("%s is out of date; run: go test ./test/charttest -run GeneratedMonitoring -rewrite", path)
		}
	}
}

func TestGeneratedVersion(t *testing.T) {
	path, number := chart+"Chart.yaml", strings.TrimSpace(read(t, root+"cmd/ringlog/VERSION"))
	want := fmt.Sprintf("\nversion: %s\nappVersion: %[1]q\n", number)
	if *rewrite {
		text := regexp.MustCompile(`\nversion: .*\nappVersion: .*\n`).ReplaceAllLiteralString(read(t, path), want)
		must(t, os.WriteFile(path, []byte(text), 0o644))
	}
	if !strings.Contains(read(t, path), want) {
		t.Errorf("%s does not have version and appVersion %s; run: make docs", path, number)
	}
}

func TestCopiedChartCanBePackaged(t *testing.T) {
	useTools(t)
	dir := t.TempDir()
	must(t, os.CopyFS(dir+"/ringlog", os.DirFS(chart)))
	_, err := run(t, "", "helm", "package", dir+"/ringlog", "--version=1.0.0", "--destination="+dir)
	must(t, err)
	_, err = run(t, "", "helm", "template", dir+"/ringlog-1.0.0.tgz", "--kube-version=1.35.0", profile("full"))
	must(t, err)
}

func TestGeneratedManifest(t *testing.T) {
	if *rewrite {
		must(t, os.WriteFile(manifestPath, []byte(withHeader(t, renderManifest(t))), 0o644))
	}
	text := read(t, manifestPath)
	if _, body, _ := strings.Cut(text, "---\n"); text != withHeader(t, "---\n"+body) {
		t.Errorf("%s is out of date; run tools/install-chart-tools.sh, then: %s", manifestPath, regenerate)
	}
}

func TestManifestEqualsChart(t *testing.T) {
	useTools(t)
	if read(t, manifestPath) != withHeader(t, renderManifest(t)) {
		t.Errorf("%s differs from the chart's output; run: %s", manifestPath, regenerate)
	}
}
