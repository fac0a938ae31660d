package charttest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ringlog/test/kit/kubenode"
)

const (
	sharedNode = "--values=testdata/shared-node.yaml"
	quickProbe = "--set=readinessProbe.initialDelaySeconds=0,readinessProbe.periodSeconds=1"
	onDelete   = "--set=updateStrategy.type=OnDelete"
)

// namespace runs an operator's commands on the release "ringlog".
type namespace struct {
	*kubenode.Namespace
	t *testing.T
}

func newNamespace(t *testing.T, name string) namespace {
	return namespace{kubenode.NewNamespace(t, name), t}
}

func (n namespace) run(input, tool string, args ...string) (string, error) {
	return run(n.t, input, tool, append([]string{"--kubeconfig=" + n.Kubeconfig}, args...)...)
}

func (n namespace) kubectl(input, command string) error {
	_, err := n.run(input, "kubectl", strings.Fields(command)...)
	return err
}

func (n namespace) helm(args ...string) error {
	_, err := n.run("", "helm", args...)
	return err
}

func (n namespace) upgrade(args ...string) error {
	return n.helm(append([]string{"upgrade", "--install", "--reset-values", "ringlog", chart}, args...)...)
}

// deploy upgrades to pods that fit on the shared node, and that are ready as soon as they are in sync.
func (n namespace) deploy(args ...string) {
	n.t.Helper()
	must(n.t, n.upgrade(append([]string{sharedNode, quickProbe}, args...)...))
}

// cli runs a ringlog command in the first broker's pod.
func (n namespace) cli(input, command string) (string, error) {
	return n.run(input, "kubectl", strings.Fields("exec --stdin ringlog-0 -- ringlog "+command)...)
}

func (n namespace) mustCLI(input, command string) string {
	n.t.Helper()
	output, err := n.cli(input, command)
	must(n.t, err)
	return output
}

func (n namespace) awaitHealthy() {
	n.t.Helper()
	await(n.t, func() error {
		_, err := n.cli("", "cluster status")
		return err
	})
}

func (n namespace) awaitClaims(names string) {
	n.t.Helper()
	await(n.t, func() error { return n.kubectl("", "get pvc "+names) })
}

// addMonitoringTypes defines the Prometheus operator's resources for the whole cluster.
func (n namespace) addMonitoringTypes() {
	must(n.t, n.kubectl("", "apply --server-side -f "+tools+"schemas/crds.json"))
	await(n.t, func() error { return n.kubectl("", "get servicemonitors,prometheusrules") })
}

// awaitPod waits for a pod of that name to pass the check. It provides no volumes.
func (n namespace) awaitPod(name string, check func(kubenode.Pod) error) (pod kubenode.Pod) {
	n.t.Helper()
	await(n.t, func() error {
		pods := n.Pods()
		i := slices.IndexFunc(pods, func(p kubenode.Pod) bool { return p.Metadata.Name == name })
		if i < 0 {
			return fmt.Errorf("there is no pod %s", name)
		}
		pod = pods[i]
		return check(pod)
	})
	return pod
}

// awaitReady provides volumes until the pod is ready.
func (n namespace) awaitReady(name string) kubenode.Pod {
	n.t.Helper()
	return n.awaitPod(name, func(p kubenode.Pod) error {
		n.ProvideVolumes("")
		if !p.Ready() {
			return fmt.Errorf("%s is not ready", name)
		}
		return nil
	})
}

// awaitRollout provides volumes until the namespace has exactly the pods of its StatefulSets, updated and ready.
func (n namespace) awaitRollout() (pods []kubenode.Pod) {
	n.t.Helper()
	sets := n.StatefulSets()
	await(n.t, func() error {
		n.ProvideVolumes("")
		pods = n.Pods()
		wanted, done := 0, 0
		for _, set := range sets {
			wanted += set.Spec.Replicas
			for _, p := range pods {
				if p.Updated(set) && p.Ready() {
					done++
				}
			}
		}
		if done != wanted || len(pods) != wanted {
			return fmt.Errorf("%d of %d pods are updated and ready, want %d", done, len(pods), wanted)
		}
		return nil
	})
	return pods
}

// awaitFailure waits for a pod to exit with that message, without having served.
func (n namespace) awaitFailure(name, want string) {
	n.t.Helper()
	pod := n.awaitPod(name, func(p kubenode.Pod) error {
		if p.ExitCode() <= 0 || !strings.Contains(n.Log(p), want) {
			return fmt.Errorf("%s did not fail with %q", name, want)
		}
		return nil
	})
	if log := n.Log(pod); strings.Contains(log, "msg=ready") {
		n.t.Errorf("%s served before it failed with %q:\n%s", name, want, log)
	}
}

// awaitDeleted waits until the pods are gone. Those that were ready must have shut down cleanly.
func (n namespace) awaitDeleted(pods ...kubenode.Pod) {
	n.t.Helper()
	for _, before := range pods {
		var after kubenode.Pod
		await(n.t, func() error {
			history := n.History()
			after = history[slices.IndexFunc(history, func(p kubenode.Pod) bool { return p.Metadata.UID == before.Metadata.UID })]
			if !after.Deleted {
				return errors.New(before.Metadata.Name + " still exists")
			}
			return nil
		})
		if before.Ready() && after.ExitCode() != 0 {
			n.t.Errorf("%s exited with %d:\n%s", after.Metadata.Name, after.ExitCode(), n.Log(after))
		}
	}
}

// deletePods deletes the named pods together, or all if none is named. Their replacements get the latest template.
func (n namespace) deletePods(names ...string) {
	n.t.Helper()
	n.StatefulSets()
	pods, selection := n.Pods(), "--all"
	if len(names) > 0 {
		pods = slices.DeleteFunc(pods, func(p kubenode.Pod) bool { return !slices.Contains(names, p.Metadata.Name) })
		selection = strings.Join(names, " ")
	}
	must(n.t, n.kubectl("", "delete pod --wait=false --ignore-not-found "+selection))
	n.awaitDeleted(pods...)
}
