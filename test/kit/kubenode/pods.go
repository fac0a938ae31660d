package kubenode

// Kubernetes forgets a deleted pod, but tests check how it ended and what it logged. So a namespace watches its pods,
// remembers the last state of each, and makes hard links to their logs before the kubelet removes them.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Pod is the last known state of a pod with one container.
type Pod struct {
	Metadata Metadata
	Spec     struct {
		Containers []struct{ LivenessProbe, ReadinessProbe Probe }
	}
	Status struct {
		Phase, PodIP      string
		ContainerStatuses []ContainerStatus
	}
	// Deleted is set once the API server has removed the pod.
	Deleted bool `json:"-"`
}

// Probe is a check that the kubelet makes.
type Probe struct {
	HTTPGet struct{ Scheme, Path string }
}

// ContainerStatus is what the kubelet reports.
type ContainerStatus struct {
	Ready            bool
	RestartCount     int
	State, LastState struct{ Terminated *struct{ ExitCode int } }
}

// container is zero while the pod is pending.
func (p Pod) container() ContainerStatus {
	if len(p.Status.ContainerStatuses) == 0 {
		return ContainerStatus{}
	}
	return p.Status.ContainerStatuses[0]
}

// Ready reports whether the pod passes its readiness probe and is not being deleted.
func (p Pod) Ready() bool { return p.container().Ready && p.Metadata.DeletionTimestamp == "" }

// ExitCode is that of the last run of the container that has ended, or -1.
func (p Pod) ExitCode() int {
	container := p.container()
	switch {
	case container.State.Terminated != nil:
		return container.State.Terminated.ExitCode
	case container.LastState.Terminated != nil:
		return container.LastState.Terminated.ExitCode
	}
	return -1
}

// Updated reports whether the pod has the current template of the set.
func (p Pod) Updated(set StatefulSet) bool {
	return p.Metadata.Labels["controller-revision-hash"] == set.Status.UpdateRevision
}

// History returns every pod that the namespace has had, oldest first.
func (n *Namespace) History() []Pod {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.pods)
}

// Pods returns the pods that exist.
func (n *Namespace) Pods() []Pod {
	return slices.DeleteFunc(n.History(), func(p Pod) bool { return p.Deleted })
}

// Log returns the output of all runs of the pod's container. Each line starts with a time and the name of the stream.
func (n *Namespace) Log(pod Pod) string {
	n.t.Helper()
	n.linkLogs(pod)
	paths, err := filepath.Glob(n.dir + "/" + pod.Metadata.UID + "-*.log")
	n.must(err)
	var log strings.Builder
	for _, path := range paths {
		text, err := os.ReadFile(path)
		n.must(err)
		log.Write(text)
	}
	return log.String()
}

func (n *Namespace) linkLogs(pod Pod) {
	paths, _ := filepath.Glob("/var/log/pods/*_" + pod.Metadata.UID + "/*/*.log")
	for _, path := range paths {
		_ = os.Link(path, n.dir+"/"+pod.Metadata.UID+"-"+filepath.Base(path)) // it may be linked already, or just removed
	}
}

func (n *Namespace) watchPods(ctx context.Context) error {
	events, err := send(ctx, http.MethodGet, n.path("pods?watch=true&timeoutSeconds=86400"), "")
	if err != nil {
		return err
	}
	defer events.Close()
	for decoder := json.NewDecoder(events); ; {
		var event struct {
			Type   string
			Object json.RawMessage
		}
		if err := decoder.Decode(&event); err != nil {
			return err
		}
		if event.Type == "ERROR" {
			return errors.New(string(event.Object))
		}
		pod := Pod{Deleted: event.Type == "DELETED"}
		if err := json.Unmarshal(event.Object, &pod); err != nil {
			return fmt.Errorf("decoding a pod: %w", err)
		}
		n.linkLogs(pod)
		n.record(pod)
	}
}

func (n *Namespace) record(pod Pod) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if i := slices.IndexFunc(n.pods, func(p Pod) bool { return p.Metadata.UID == pod.Metadata.UID }); i >= 0 {
		n.pods[i] = pod
	} else {
		n.pods = append(n.pods, pod)
	}
}
