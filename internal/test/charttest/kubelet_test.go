package charttest

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"ringlog/internal/security/devcert"
	"ringlog/internal/testkit/podman"
)

const (
	adminPassword = `ad:min "pass\word$`
	hostIP        = "192.0.2.1"
)

// kubelet does what `podman kube play` lacks: it turns StatefulSets into pods, expands variables, provides volumes
// and names, and runs the probes.
type kubelet struct {
	t       *testing.T
	dir     string
	sources map[string]map[string]string // the data of Secrets and ConfigMaps
	hosts   []hostAlias
	routes  map[string]string // from advertised to actual addresses
	trust   *tls.Config
	client  tls.Certificate
}

type pod struct {
	container
	set      object
	index    int
	name, ip string
}

func newKubelet(t *testing.T) *kubelet {
	podman.Use(t)
	dir, expires := t.TempDir(), time.Now().Add(time.Hour)
	t.Cleanup(func() { podman.Run(t, "pod", "stop", "--all", "--time=0") }) // before dir is removed
	ca, err := devcert.Issue(dir+"/ca", "ca", expires, nil)
	must(t, err)
	client, err := devcert.Issue(dir+"/client", "client", expires, ca)
	must(t, err)
	_, err = devcert.Issue(dir+"/node", "ringlog", expires, ca, func(c *x509.Certificate) {
		c.DNSNames, c.IPAddresses = []string{"*.ringlog.test.svc", "*.ringlog-controller.test.svc", "*.kafka.test"}, nil
	})
	must(t, err)
	pair := strings.SplitAfter(read(t, dir+"/node"), "END CERTIFICATE-----\n")
	k := &kubelet{t: t, dir: dir, client: *client, routes: map[string]string{}}
	k.sources = map[string]map[string]string{
		"ringlog-tls":  {"tls.crt": pair[0], "tls.key": pair[1], "ca.crt": read(t, dir+"/ca")},
		"ringlog-sasl": {"admin-password": adminPassword, "peer-password": "c2VjcmV0//cGVlcg+==", "token-key": strings.Repeat("k3y", 16)},
	}
	k.trust = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "ringlog-0.ringlog.test.svc"}
	k.trust.RootCAs.AddCert(ca.Leaf)
	return k
}

// load returns the pods of a manifest, controllers first.
func (k *kubelet) load(manifest string) (pods []pod) {
	for _, config := range objectsOf(k.t, manifest, "ConfigMap") {
		k.sources[config.Metadata.Name] = config.Data
	}
	for _, set := range objectsOf(k.t, manifest, "StatefulSet") {
		for i := range set.Spec.Replicas {
			p := pod{set.Spec.Template.Spec.Containers[0], set, i, fmt.Sprint(set.Metadata.Name, "-", i), fmt.Sprint("10.88.0.", 10+len(pods))}
			pods = append(pods, p)
			if len(k.hosts) < len(pods) {
				k.hosts = append(k.hosts, hostAlias{p.ip, []string{p.name + "." + set.Spec.ServiceName + ".test.svc"}})
			}
		}
	}
	return pods
}

func (k *kubelet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if k.routes[address] == "" {
		return nil, fmt.Errorf("no route to %s", address)
	}
	return (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, network, k.routes[address])
}

func (k *kubelet) expand(p pod) container {
	fields := map[string]string{
		"metadata.name": p.name, "metadata.namespace": "test", "status.hostIP": hostIP,
		"metadata.labels['apps.kubernetes.io/pod-index']": fmt.Sprint(p.index),
		"metadata.labels['topology.kubernetes.io/zone']":  fmt.Sprint("zone-", p.index),
	}
	c := container{Mounts: p.Mounts, Rest: p.Rest} // Podman's probes need curl in the image
	delete(c.Rest, "ports")                        // Podman would publish them on the host
	var pairs []string
	for _, v := range p.Env {
		secret := v.From["secretKeyRef"]
		value := strings.NewReplacer(pairs...).Replace(v.Value) + fields[v.From["fieldRef"]["fieldPath"]] + k.sources[secret["name"]][secret["key"]]
		c.Env, pairs = append(c.Env, variable{Name: v.Name, Value: value}), append(pairs, "$("+v.Name+")", value)
	}
	for _, arg := range p.Args {
		c.Args = append(c.Args, strings.NewReplacer(pairs...).Replace(arg))
	}
	k.checkNoSecret(strings.Join(c.Args, " "))
	return c
}

func (k *kubelet) checkNoSecret(text string) {
	for key, secret := range k.sources["ringlog-sasl"] {
		if strings.Contains(text, secret) {
			k.t.Errorf("%s appears in %s", key, text)
		}
	}
}

// volumes are directories that look like a new file system after fsGroup was applied.
func (k *kubelet) volumes(p pod) []volume {
	volumes := slices.Clone(p.set.Spec.Template.Spec.Volumes)
	for _, claim := range p.set.Spec.Claims {
		volumes = append(volumes, volume{Name: claim.Metadata.Name})
	}
	for i, v := range volumes {
		dir := filepath.Join(k.dir, v.Name+"-"+p.name)
		must(k.t, os.MkdirAll(dir+"/lost+found", 0o700))
		must(k.t, os.Chown(dir, 0, 10001))
		must(k.t, os.Chmod(dir, 0o775|os.ModeSetgid))
		for name, text := range k.sources[v.Secret["secretName"]+v.ConfigMap["name"]] {
			must(k.t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
		}
		volumes[i] = volume{Name: v.Name, HostPath: map[string]string{"path": dir}}
	}
	return volumes
}

func (k *kubelet) start(p pod) {
	spec, err := yaml.Marshal(map[string]podSpec{"spec": {[]container{k.expand(p)}, k.volumes(p), k.hosts, p.set.Spec.Template.Spec.Rest}})
	must(k.t, err)
	path := k.dir + "/pod.yaml"
	must(k.t, os.WriteFile(path, fmt.Appendf(spec, "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\n", p.name), 0o600))
	// A fixed MAC address keeps the neighbours' ARP caches valid across restarts.
	podman.Run(k.t, "kube", "play", "--network=podman", "--ip="+p.ip, "--mac-address=02:00:00:00:00:"+p.ip[len(p.ip)-2:], path)
}

func (k *kubelet) stop(p pod) {
	name := p.name + "-ringlog"
	podman.Run(k.t, "stop", "--time=60", name)
	if code := podman.Run(k.t, "inspect", "--format={{.State.ExitCode}}", name); code != "0" {
		k.t.Fatalf("%s exited with %s", p.name, code)
	}
	podman.Run(k.t, "pod", "rm", "--force", p.name)
}

// expectFailure starts a pod that must exit with that message.
func (k *kubelet) expectFailure(p pod, want string) {
	k.t.Helper()
	k.start(p)
	await(k.t, func() error {
		if log, _ := exec.Command("podman", "logs", p.name+"-ringlog").CombinedOutput(); !strings.Contains(string(log), want) || strings.Contains(string(log), "msg=ready") {
			return fmt.Errorf("%s did not fail with %q:\n%s", p.name, want, log)
		}
		return nil
	})
	podman.Run(k.t, "pod", "rm", "--force", p.name)
}

type credentials struct{ password, certificate bool }

// get checks the status of a route on the admin port.
func (k *kubelet) get(p pod, path string, with credentials, want int) error {
	request, err := http.NewRequest(http.MethodGet, cmp.Or(p.Liveness.Get.Scheme, "http")+"://"+p.ip+":9644"+path, nil)
	must(k.t, err)
	config := k.trust.Clone()
	if with.password {
		request.SetBasicAuth("scraper", "scraper-password")
	}
	if with.certificate {
		config.Certificates = []tls.Certificate{k.client}
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		return fmt.Errorf("%s%s: got %s, want %d", p.name, path, response.Status, want)
	}
	return nil
}

func (k *kubelet) awaitProbe(p pod, check *probe, want int) {
	k.t.Helper()
	await(k.t, func() error { return k.get(p, check.Get.Path, credentials{}, want) })
}
