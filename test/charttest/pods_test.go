package charttest

import (
	"flag"
	"testing"

	"ringlog/test/kit/kubenode"
)

var binary = flag.String("binary", "", "a static ringlog binary to use instead of building one")

// TestPods runs each scenario in a namespace of its name.
func TestPods(t *testing.T) {
	useTools(t)
	t.Parallel()
	kubenode.UseNode(t, "from-release", "small-node")
	kubenode.ImportRelease(t, root, *binary, "new")
	for _, scenario := range []struct {
		name  string
		steps func(namespace)
	}{
		{"resize", testResize},
		{"small-node", testSmallNode},
		{"from-release", testUpgradeFromRelease},
		{"lost-volume", testLostVolume},
		{"pending", testPendingPods},
		{"stopped", testStoppedNode},
		{"full", deployment{profile: "full", tls: true, sasl: true, address: domainAddress}.test},
		{"plaintext", deployment{profile: "default", address: namespace.address}.test},
		{"sasl", deployment{profile: "sasl", sasl: true, address: nodePortAddress}.test},
		{"certificates", deployment{profile: "certificates", tls: true, address: namespace.address}.test},
	} {
		t.Run(scenario.name, func(t *testing.T) {
			t.Parallel()
			scenario.steps(newNamespace(t, scenario.name))
		})
	}
}
