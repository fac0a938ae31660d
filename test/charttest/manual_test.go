package charttest

// These scenarios run the commands of docs/operating/kubernetes.md as they are printed there.

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/test/kit/kubenode"
)

// reader follows the page in a directory that has its files.
type reader struct {
	namespace
	dir string
}

// newReader writes the page's first my-values.yaml.
func newReader(n namespace) reader {
	r := reader{n, n.t.TempDir()}
	packaging, err := filepath.Abs(root + "tools")
	must(n.t, err)
	must(n.t, os.Symlink(packaging, r.dir+"/tools"))
	must(n.t, os.WriteFile(r.dir+"/my-values.yaml", []byte("image: {repository: ringlog, tag: new}\n"), 0o600))
	return r
}

// code matches a fenced block, an indented block, or code within a line.
var code = regexp.MustCompile("(?m)```[^`]+```|(?:^    .*\n)+|`[^`\n]+`")

// snippet returns the first code below a heading that contains the text.
func (r reader) snippet(heading, text string) string {
	r.t.Helper()
	_, section, _ := strings.Cut(read(r.t, root+"docs/operating/kubernetes.md"), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, snippet := range code.FindAllString(section, -1) {
		if strings.Contains(snippet, text) {
			return strings.Trim(strings.TrimPrefix(snippet, "```yaml"), "`")
		}
	}
	r.t.Fatalf("section %q of docs/operating/kubernetes.md has no code with %q", heading, text)
	return ""
}

// follow runs the snippet, which must succeed without a warning about something deprecated.
func (r reader) follow(heading, text string) {
	r.t.Helper()
	script := r.snippet(heading, text)
	shell := exec.CommandContext(r.t.Context(), "bash", "-ec", script)
	shell.Dir = r.dir
	shell.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir, "KUBECONFIG=" + r.Kubeconfig}
	if output, err := shell.CombinedOutput(); err != nil || strings.Contains(string(output), "deprecated") {
		r.t.Fatalf("%s: %v\n%s", script, err, output)
	}
}

// testPendingPods repairs an installation whose defaults need three hosts.
func testPendingPods(n namespace) {
	r := newReader(n)
	must(n.t, n.upgrade("--values="+r.dir+"/my-values.yaml"))
	await(n.t, func() error {
		n.ProvideVolumes("")
		var phases []string
		for _, pod := range n.Pods() {
			phases = append(phases, pod.Status.Phase)
		}
		if slices.Sort(phases); !slices.Equal(phases, []string{"Pending", "Pending", "Running"}) {
			return fmt.Errorf("want room for one pod of three, got %v", phases)
		}
		return nil
	})
	r.follow("One small node", "helm upgrade")
	r.follow("Pending pods", "kubectl delete pod")
	n.awaitRollout()
	n.awaitHealthy()
}

// testStoppedNode runs a command on the volume of a stopped broker, while the others serve.
func testStoppedNode(n namespace) {
	const section = "Commands for a stopped node"
	r := newReader(n)
	r.follow("One small node", "helm upgrade")
	n.awaitRollout()
	w := n.startWriter(n.client())

	r.follow(section, "kubectl delete statefulset")
	manifest := strings.Replace(r.snippet(section, "kind: Pod"), "REGISTRY/ringlog:TAG", "ringlog:new", 1)
	must(n.t, n.kubectl(manifest, "apply -f -"))
	repair := n.awaitPod("repair", func(p kubenode.Pod) error {
		if p.ExitCode() < 0 {
			return errors.New("the command has not ended")
		}
		return nil
	})
	if repair.ExitCode() != 0 {
		n.t.Errorf("the command exited with %d:\n%s", repair.ExitCode(), n.Log(repair))
	}
	if log := n.Log(repair); !strings.Contains(log, "A recovery would be refused") {
		n.t.Errorf("the command has not found the running voters:\n%s", log)
	}
	w.awaitProgress()
	r.follow(section, "helm upgrade")
	n.awaitRollout()
	n.awaitHealthy()
	w.verify()
}

// testLostVolume replaces the second disk of a broker under load, where the restricted Pod Security Standard applies.
func testLostVolume(n namespace) {
	const section = "A lost volume"
	r := newReader(n)
	must(n.t, n.kubectl("", "label namespace "+n.Name+" pod-security.kubernetes.io/enforce=restricted"))
	wantError(n.t, n.kubectl("", "run unrestricted --image=ringlog:new --dry-run=server"), "violates PodSecurity")
	n.deploy("--set=broker.persistence.disks=2,podSecurityContext.seccompProfile.type=RuntimeDefault,rack.enabled=true,rack.podsHaveZoneLabel=true")
	n.awaitRollout()
	w := n.startWriter(n.client())

	r.follow(section, "kubectl delete pvc")
	n.awaitPod("ringlog-2", func(p kubenode.Pod) error {
		n.ProvideVolumes("")
		return n.logged(p, "disk is offline")
	})
	r.follow(section, "kubectl debug")
	success := r.snippet(section, "next startup")
	n.awaitPod("repair", func(p kubenode.Pod) error { return n.logged(p, success) })
	r.follow(section, "kubectl delete pod repair")
	n.awaitRollout()
	n.awaitHealthy()
	w.verify()
	disks, err := kadm.NewClient(w.client).DescribeBrokerLogDirs(n.t.Context(), 2, nil)
	must(n.t, errors.Join(err, disks.Error()))
	replicas := 0
	disks.EachPartition(func(p kadm.DescribedLogDirPartition) {
		if p.Topic == "orders" && p.Size > 0 {
			replicas++
		}
	})
	if len(disks) != 2 || replicas != partitions {
		n.t.Errorf("the broker has %d disks and %d replicas, want 2 and %d", len(disks), replicas, partitions)
	}
}

func (n namespace) logged(pod kubenode.Pod, text string) error {
	if pod.Metadata.DeletionTimestamp != "" || !strings.Contains(n.Log(pod), text) {
		return fmt.Errorf("%s has not logged %q", pod.Metadata.Name, text)
	}
	return nil
}
