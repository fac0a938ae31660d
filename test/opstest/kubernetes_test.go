package opstest

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

type httpProbe struct {
	HTTPGet struct{ Path, Port string } `yaml:"httpGet"`
}

type container struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name string
		Port int `yaml:"containerPort"`
	}
	Mounts []struct {
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Liveness  httpProbe `yaml:"livenessProbe"`
	Readiness httpProbe `yaml:"readinessProbe"`
}

// object has the fields that the test needs, of all three kinds.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		ClusterIP       string `yaml:"clusterIP"`
		PublishNotReady bool   `yaml:"publishNotReadyAddresses"`
		MaxUnavailable  int    `yaml:"maxUnavailable"`
		ServiceName     string `yaml:"serviceName"`
		Policy          string `yaml:"podManagementPolicy"`
		Replicas        int
		Template        struct {
			Spec struct {
				GraceSeconds int `yaml:"terminationGracePeriodSeconds"`
				Containers   []container
			}
		}
	}
}

func readManifest(t *testing.T) map[string]object {
	file, err := os.Open("../../tools/packaging/kubernetes.yaml")
	must(t, err)
	defer file.Close()
	objects := map[string]object{}
	for decoder := yaml.NewDecoder(file); ; {
		var next object
		err := decoder.Decode(&next)
		if errors.Is(err, io.EOF) {
			return objects
		}
		must(t, err)
		objects[next.Kind] = next
	}
}

// podCommand expands a pod's variables as the kubelet does, then moves its addresses to loopback and its volume to the node's directory.
func podCommand(t *testing.T, set object, nodes []*devcluster.Node, index int) []string {
	c := set.Spec.Template.Spec.Containers[0]
	fields := map[string]string{"metadata.name": fmt.Sprint(set.Metadata.Name, "-", index), "metadata.namespace": "test",
		"metadata.labels['apps.kubernetes.io/pod-index']": strconv.Itoa(index)}
	argv, replacements := []string{"env"}, []string{c.Mounts[0].Path, nodes[index].DataDir}
	for _, variable := range c.Env {
		value := variable.Value + fields[variable.ValueFrom.FieldRef.FieldPath]
		argv, replacements = append(argv, variable.Name+"="+value), append(replacements, "$("+variable.Name+")", value)
	}
	var addresses []string
	for _, port := range c.Ports {
		for i, n := range nodes {
			local := map[string]string{"kafka": n.Kafka, "peer": n.Peer, "admin": n.Admin}[port.Name]
			addresses = append(addresses, fmt.Sprintf("%s-%d.%s.test.svc:%d", set.Metadata.Name, i, set.Spec.ServiceName, port.Port), local)
			if i == index {
				addresses = append(addresses, fmt.Sprint("0.0.0.0:", port.Port), local)
			}
		}
	}
	argv = append(argv, ringlogtest.Binary(t))
	for _, arg := range c.Args {
		arg = strings.NewReplacer(addresses...).Replace(strings.NewReplacer(replacements...).Replace(arg))
		for _, address := range regexp.MustCompile(`[^=@,]*:\d+`).FindAllString(arg, -1) {
			if !strings.HasPrefix(address, "127.0.0.1:") {
				t.Fatalf("%s is not a declared port of a pod", address)
			}
		}
		argv = append(argv, arg)
	}
	return append(argv, "--journal-bytes=4MiB")
}

func TestKubernetesManifest(t *testing.T) {
	t.Parallel()
	objects := readManifest(t)
	service, set := objects["Service"], objects["StatefulSet"]
	c := set.Spec.Template.Spec.Containers[0]
	for requirement, met := range map[string]bool{
		"a headless service that publishes unready pods": service.Spec.ClusterIP == "None" && service.Spec.PublishNotReady && set.Spec.ServiceName == service.Metadata.Name,
		"three pods that start in parallel":              set.Spec.Replicas == 3 && set.Spec.Policy == "Parallel",
		"one eviction at a time":                         objects["PodDisruptionBudget"].Spec.MaxUnavailable == 1,
		"time for the 20 s that a shutdown may take":     set.Spec.Template.Spec.GraceSeconds > 20,
		"probes that the kubelet can reach":              c.Liveness.HTTPGet.Port == "admin" && c.Readiness.HTTPGet.Port == "admin" && slices.Contains(c.Args, "--admin-allow-remote"),
	} {
		if !met {
			t.Errorf("the manifest lacks %s", requirement)
		}
	}
	s, live, ready := newSite(t), c.Liveness.HTTPGet.Path, c.Readiness.HTTPGet.Path
	for i, n := range s.Nodes {
		n.Argv = podCommand(t, set, s.Nodes, i)
	}
	startAll := func() {
		must(t, s.Start(t.Context()))
		for _, n := range s.Nodes {
			awaitProbe(t, n, ready, 200, "in sync")
		}
	}
	startAll()
	s.run("topic create orders --partitions 3", "")
	s.fill("orders", 3, 10)

	must(t, s.Nodes[0].Stop())
	for _, n := range s.Nodes[1:] {
		awaitProbe(t, n, ready, 200, "in sync")
	}

	s.Kill()
	must(t, s.Nodes[2].Launch()) // alone, it must be neither ready nor restarted
	awaitProbe(t, s.Nodes[2], live, 200, "starting")
	must(t, checkProbe(s.Nodes[2], ready, 503, "starting"))
	startAll()
	awaitProbe(t, s.Nodes[0], "/restartz", 200, "safe to stop one node\n")
}

var rewriteChart = flag.Bool("rewrite-chart", false, "rewrite the chart's list of settings")

func TestChartListsEverySetting(t *testing.T) {
	t.Parallel()
	const path = "../../tools/packaging/helm/ringlog/files/settings.txt"
	output, err := exec.Command(ringlogtest.Binary(t), "settings", "--json").Output()
	must(t, err)
	var settings []struct {
		Name  string
		Kafka string `json:"kafka_name"`
	}
	must(t, json.Unmarshal(output, &settings))
	var names []string
	for _, setting := range settings {
		names = append(names, strings.Fields(setting.Name+" "+setting.Kafka)...)
	}
	slices.Sort(names)
	want := strings.Join(slices.Compact(names), "\n") + "\n"
	if *rewriteChart {
		must(t, os.WriteFile(path, []byte(want), 0o644))
	}
	got, err := os.ReadFile(path)
	must(t, err)
	if string(got) != want {
		t.Errorf("%s is out of date; run: go test ./test/opstest -run ChartLists -rewrite-chart", path)
	}
}
