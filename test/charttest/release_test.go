package charttest

import (
	"os"
	"strings"

	"ringlog/test/kit/kubenode"
)

const (
	// releaseSource is where tools/install-chart-tools.sh unpacks that release.
	releaseSource  = tools + "c0ae8bc8/"
	releaseVersion = "0.9.0"

	noHistory = "THE UPGRADE IS NOT TESTED: the release is not in the git history; use a full clone (git fetch --unshallow)"
)

// testUpgradeFromRelease replaces a release's chart and image under load, at the pace of the chart's defaults.
func testUpgradeFromRelease(n namespace) {
	if _, err := os.Stat(releaseSource); err != nil {
		n.t.Skip(noHistory)
	}
	kubenode.ImportRelease(n.t, releaseSource, "", releaseVersion)
	must(n.t, n.helm("install", "ringlog", releaseSource+"tools/packaging/helm/ringlog", sharedNode, "--set=image.tag="+releaseVersion))
	old := n.awaitRollout()
	n.expectVersion(releaseVersion)

	w := n.startWriter(n.client())
	must(n.t, n.upgrade(sharedNode))
	n.awaitRollout()
	n.awaitDeleted(old...)
	n.expectVersion(strings.TrimSpace(read(n.t, root+"cmd/ringlog/VERSION")))
	n.awaitHealthy()
	n.mustCLI("", "cluster upgrade finalize")
	w.verify()
}

func (n namespace) expectVersion(want string) {
	n.t.Helper()
	if got := n.mustCLI("", "version"); !strings.Contains(got, "v"+want) {
		n.t.Fatalf("the pod runs %s, want %s", got, want)
	}
}
