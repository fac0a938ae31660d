package kubenode

import "testing"

// ImportRelease builds the image of the checkout at root as `make dist` does, and gives it to the node as ringlog:TAG.
// If binary is not empty, it names a static binary to use instead of building one.
func ImportRelease(t testing.TB, root, binary, tag string) {
	t.Helper()
	if binary == "" {
		binary = t.TempDir() + "/ringlog"
		if err := run("make", "-C", root, "release", "RELEASE="+binary); err != nil {
			t.Fatal(err)
		}
	}
	if err := importImage(root, binary, tag); err != nil {
		t.Fatal(err)
	}
}

func importPauseImage() error {
	const binary = home + "pause"
	if err := run("env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-o", binary, "ringlog/test/kit/kubenode/pause"); err != nil {
		return err
	}
	return importImage(".", binary, "pause")
}

// importImage takes the image's layout from the module that contains dir. The image trusts only the cluster's authority.
func importImage(dir, binary, tag string) error {
	const script = `binary=$(realpath "$2")
cd "$1" && cd "$(go list -m -f '{{.Dir}}')"
CGO_ENABLED=0 go run -trimpath ./tools/packaging/ociimage -binary "$binary" -version "$3" -certificates "$4" -config tools/packaging/container.toml |
  ctr --namespace k8s.io images import -`
	return run("bash", "-e", "-o", "pipefail", "-c", script, "import", dir, binary, tag, caFile)
}
