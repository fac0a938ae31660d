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

const regenerate = "go test ./internal/test/charttest -run Generated -rewrite"

const manifestHeader = `# Three brokers for Kubernetes 1.28 or later; see docs/kubernetes.md. Replace the image with your registry's copy.
# Clients in the same namespace use ringlog:9092. No port is encrypted or authenticated.
# Generated from helm/ringlog by: ` + regenerate + "\n"

var rewrite = flag.Bool("rewrite", false, "rewrite kubernetes.yaml")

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
