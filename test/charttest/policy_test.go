package charttest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"
)

const (
	ownNamespace = "map[podSelector:map[]]"
	nodesOnly    = "[] from [map[podSelector:map[matchExpressions:[map[key:app operator:In values:[ringlog ringlog-controller]]]]]]"
	repairPod    = "[{9093}] from [map[podSelector:map[matchLabels:map[app:ringlog-repair]]]]"
	openAdmin    = "[{9644}] from []"
)

// expectRules compares the ports and sources of a manifest's policy. An empty list stands for all.
func expectRules(t *testing.T, manifest string, want ...string) {
	t.Helper()
	var got []string
	for _, policy := range objectsOf(t, manifest, "NetworkPolicy") {
		for _, rule := range policy.Spec.Ingress {
			got = append(got, fmt.Sprint(rule.Ports, " from ", rule.From))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// The manifest has the chart's defaults.
func TestManifestAdmitsOnlyItsNamespace(t *testing.T) {
	expectRules(t, read(t, manifestPath), nodesOnly, repairPod, "[{9092}] from ["+ownNamespace+"]", openAdmin)
}

// cluster recover looks for running voters from the manual's repair pod.
func TestPolicyAdmitsTheRepairPodOfTheManual(t *testing.T) {
	var pod struct {
		Metadata struct{ Labels map[string]any }
	}
	must(t, yaml.Unmarshal([]byte(reader{namespace: namespace{t: t}}.snippet("Commands for a stopped node", "kind: Pod")), &pod))
	if rule := fmt.Sprintf("[{9093}] from [map[podSelector:map[matchLabels:%v]]]", pod.Metadata.Labels); rule != repairPod {
		t.Errorf("the pod needs the rule %s, and the policy has %s", rule, repairPod)
	}
}

func TestPolicyValues(t *testing.T) {
	useTools(t)
	const shop = "map[namespaceSelector:map[matchLabels:map[kubernetes.io/metadata.name:shop]]]"
	expectRules(t, render(t, profile("full")), nodesOnly, repairPod, "[{9092}] from ["+ownNamespace+" "+shop+"]", openAdmin, "[{9094}] from []")
	expectRules(t, render(t, "--set=networkPolicy.clientNamespaces={*}"), nodesOnly, repairPod, "[{9092}] from []", openAdmin)
	expectRules(t, render(t, "--set=config.http-addr=:8080,broker.config.native-addr=0.0.0.0:9192"),
		nodesOnly, repairPod, "[{9092} {8080} {9192}] from ["+ownNamespace+"]", openAdmin)
	expectRules(t, render(t, "--set=networkPolicy.kafkaFrom[0].ipBlock.cidr=10.0.0.0/8,networkPolicy.adminFrom[0].ipBlock.cidr=10.1.0.0/16"),
		nodesOnly, repairPod, "[{9092}] from [map[ipBlock:map[cidr:10.0.0.0/8]]]", "[{9644}] from [map[ipBlock:map[cidr:10.1.0.0/16]]]")
	expectRules(t, render(t, "--set=networkPolicy.enabled=false"))
	// A dry run or a diff cannot look up the current policy, and must not fail for that.
	expectRules(t, render(t, "--is-upgrade"), nodesOnly, repairPod, "[{9092}] from ["+ownNamespace+"]", openAdmin)
}

// The upgrades start from the chart of 0.8.0, the last that has no policy by default. The pods get no volumes, and so stay pending.
func TestUpgradeCutsOffNoClient(t *testing.T) {
	useTools(t)
	t.Parallel()
	oldChart := filepath.Join(t.TempDir(), "ringlog.tgz")
	if exec.Command("git", "-C", "../..", "archive", "--prefix=ringlog/", "--output="+oldChart, "36ac7c71:tools/packaging/helm/ringlog").Run() != nil {
		t.Skip(noHistory)
	}
	const cutsOff = "would cut off clients"
	reuse := func(n namespace, args ...string) error {
		return n.helm(append([]string{"upgrade", "--reuse-values", "ringlog", chart}, args...)...)
	}
	scenario := func(name string, steps func(*testing.T, namespace), install ...string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNamespace(t, "policy-"+name)
			must(t, n.helm(append([]string{"install", "ringlog", oldChart}, install...)...))
			steps(t, n)
		})
	}
	scenario("none", func(t *testing.T, n namespace) {
		wantError(t, n.upgrade(), cutsOff)
		wantError(t, reuse(n), "now the default")
		must(t, reuse(n, "--set=networkPolicy.enabled=true,networkPolicy.clientNamespaces={shop}"))
		must(t, reuse(n))
		wantError(t, n.upgrade(), cutsOff) // the values that name shop are dropped
		must(t, n.upgrade("--set=networkPolicy.clientNamespaces={policy-none}"))
		must(t, n.upgrade())
		must(t, reuse(n))
	})
	scenario("declined", func(t *testing.T, n namespace) {
		must(t, reuse(n, "--set-json=networkPolicy.clientNamespaces=[]"))
		must(t, reuse(n))
		must(t, n.upgrade("--set=networkPolicy.enabled=false"))
		wantError(t, n.kubectl("", "get networkpolicy ringlog"), "not found")
	})
	scenario("open", func(t *testing.T, n namespace) {
		wantError(t, reuse(n), cutsOff)
		wantError(t, n.upgrade("--set=networkPolicy.enabled=true"), cutsOff)
	}, "--set=networkPolicy.enabled=true")
	scenario("listed", func(t *testing.T, n namespace) {
		must(t, reuse(n))
	}, "--set=networkPolicy.enabled=true,networkPolicy.kafkaFrom[0].ipBlock.cidr=10.0.0.0/8")
}
