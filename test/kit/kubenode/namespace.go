package kubenode

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
)

// Namespace is a Kubernetes namespace that one test owns.
type Namespace struct {
	Name string
	// Kubeconfig is a file that makes this the default namespace of kubectl and Helm.
	Kubeconfig string

	t   testing.TB
	dir string // has the volumes and the links to the logs

	mu   sync.Mutex
	pods []Pod // including deleted ones, oldest first
}

// NewNamespace creates a namespace until the end of the test. A failed test logs its events and the output of its pods.
func NewNamespace(t testing.TB, name string) *Namespace {
	t.Helper()
	useControlPlane(t)
	n := &Namespace{Name: name, Kubeconfig: home + name + ".kubeconfig", t: t, dir: "/var/log/namespaces/" + name}
	n.must(os.MkdirAll(n.dir, 0o755))
	n.must(writeKubeconfig(n.Kubeconfig, name))
	_, err := call(http.MethodPost, "/api/v1/namespaces", "metadata: {name: "+name+"}")
	n.must(err)
	t.Cleanup(n.remove)
	n.must(Await(func() error { return exists(n.path("serviceaccounts/default")) })) // pods need it

	ctx, stop := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if err := n.watchPods(ctx); ctx.Err() == nil {
			t.Errorf("watching the pods of %s: %v", name, err)
		}
	})
	t.Cleanup(func() {
		stop()
		watcher.Wait()
	})
	return n
}

func (n *Namespace) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *Namespace) path(resource string) string {
	return "/api/v1/namespaces/" + n.Name + "/" + resource
}

func (n *Namespace) get(path string) []byte {
	n.t.Helper()
	body, err := call(http.MethodGet, path, "")
	n.must(err)
	return body
}

func (n *Namespace) remove() {
	if n.t.Failed() {
		n.logState()
	}
	_, err := call(http.MethodDelete, n.path(""), "")
	n.must(err)
	n.must(Await(func() error {
		if exists(n.path("")) == nil {
			return fmt.Errorf("namespace %s is still terminating", n.Name)
		}
		return nil
	}))
	n.must(os.RemoveAll(n.dir))
}

func (n *Namespace) logState() {
	var events struct {
		Items []struct {
			InvolvedObject Metadata
			Message        string
		}
	}
	n.must(json.Unmarshal(n.get(n.path("events?fieldSelector=type=Warning")), &events))
	for _, event := range events.Items {
		n.t.Logf("warning for %s: %s", event.InvolvedObject.Name, event.Message)
	}
	for _, pod := range n.Pods() {
		n.t.Logf("output of %s:\n%s", pod.Metadata.Name, lastLines(n.Log(pod)))
	}
}

// StatefulSet has the fields that show the progress of a rollout.
type StatefulSet struct {
	Metadata Metadata
	Spec     struct{ Replicas int }
	Status   struct {
		ObservedGeneration int
		UpdateRevision     string
	}
}

// StatefulSets waits until the controller has seen the last change of each, and returns them.
func (n *Namespace) StatefulSets() (sets []StatefulSet) {
	n.t.Helper()
	n.must(Await(func() error {
		var list struct{ Items []StatefulSet }
		n.must(json.Unmarshal(n.get("/apis/apps/v1/namespaces/"+n.Name+"/statefulsets"), &list))
		sets = list.Items
		for _, set := range sets {
			if set.Status.ObservedGeneration < set.Metadata.Generation {
				return fmt.Errorf("the controller has not seen the change of %s", set.Metadata.Name)
			}
		}
		return nil
	}))
	return sets
}

// The reference to the claim reserves the volume, as a storage driver does.
const volumeFormat = `metadata: {name: %[1]q}
spec:
  claimRef: {uid: %[1]q, namespace: %[2]q, name: %[3]q}
  local: {path: %[4]q}
  capacity: {storage: 1Ti}
  accessModes: [ReadWriteOnce]
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [` + nodeName + `]}]}]}}`

// ProvideVolumes gives an empty local volume to each new claim whose name has the suffix. The cluster has no storage
// driver, so a pod stays pending until then.
func (n *Namespace) ProvideVolumes(suffix string) {
	n.t.Helper()
	var claims struct{ Items []struct{ Metadata Metadata } }
	n.must(json.Unmarshal(n.get(n.path("persistentvolumeclaims")), &claims))
	for _, claim := range claims.Items {
		uid, name := claim.Metadata.UID, claim.Metadata.Name
		dir := n.dir + "/volume-" + uid
		if _, err := os.Stat(dir); err == nil || !strings.HasSuffix(name, suffix) {
			continue
		}
		n.must(os.Mkdir(dir, 0o755))
		n.must(os.Mkdir(dir+"/lost+found", 0o700)) // as on a new file system
		_, err := call(http.MethodPost, "/api/v1/persistentvolumes", fmt.Sprintf(volumeFormat, uid, n.Name, name, dir))
		n.must(err)
	}
}
