package charttest

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ringlog/internal/auth/devcert"
	"ringlog/test/kit/kubenode"
)

const adminPassword = `ad:min "pass\word$`

func saslSecret() map[string]string {
	return map[string]string{"admin-password": adminPassword, "peer-password": "c2VjcmV0//cGVlcg+==", "token-key": strings.Repeat("k3y", 16)}
}

// securedNamespace has the Secrets that the files in the chart's ci directory name.
type securedNamespace struct {
	namespace
	trust       *tls.Config
	certificate tls.Certificate // of CN=client
}

func (n namespace) withSecrets() securedNamespace {
	dir, expires := n.t.TempDir(), time.Now().Add(24*time.Hour)
	ca, err := devcert.Issue(dir+"/ca", "ca", expires, nil)
	must(n.t, err)
	client, err := devcert.Issue(dir+"/client", "client", expires, ca)
	must(n.t, err)
	_, err = devcert.Issue(dir+"/node", "ringlog", expires, ca, func(c *x509.Certificate) {
		c.DNSNames = []string{"*.ringlog." + n.Name + ".svc", "*.ringlog-controller." + n.Name + ".svc", "*.kafka.test"}
		c.IPAddresses = nil
	})
	must(n.t, err)
	pair := strings.SplitAfter(read(n.t, dir+"/node"), "END CERTIFICATE-----\n")
	n.setSecret("ringlog-tls", map[string]string{"tls.crt": pair[0], "tls.key": pair[1], "ca.crt": read(n.t, dir+"/ca")})
	n.setSecret("ringlog-sasl", saslSecret())
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: n.host(0)}
	trust.RootCAs.AddCert(ca.Leaf)
	return securedNamespace{n, trust, *client}
}

func (n namespace) setSecret(name string, data map[string]string) {
	encoded, err := json.Marshal(data)
	must(n.t, err)
	manifest := fmt.Sprintf("apiVersion: v1\nkind: Secret\nmetadata: {name: %s}\nstringData: %s\n", name, encoded)
	must(n.t, n.kubectl(manifest, "apply --server-side -f -"))
}

func (n namespace) addScraper() {
	n.mustCLI("scraper-password", "user create scraper --password-stdin")
	n.mustCLI("", "acl create --allow-principal scraper --operation describe --cluster --topic * --group *")
}

// checkNoSecrets searches the logs, and the arguments that the kubelet expanded.
func (n namespace) checkNoSecrets() {
	var texts []string
	paths, err := filepath.Glob("/proc/[0-9]*/cmdline")
	must(n.t, err)
	for _, path := range paths {
		args, _ := os.ReadFile(path) // the process may have ended
		if strings.Contains(string(args), "."+n.Name+".svc:9093") {
			texts = append(texts, string(args))
		}
	}
	if len(texts) < len(n.Pods()) {
		n.t.Errorf("found the arguments of %d of %d pods", len(texts), len(n.Pods()))
	}
	for _, pod := range n.History() {
		texts = append(texts, n.Log(pod))
	}
	for _, text := range texts {
		for key, secret := range saslSecret() {
			if strings.Contains(text, secret) {
				n.t.Errorf("%s appears in %s", key, text)
			}
		}
	}
}

// checkPeerPortIsClosed starts a node that lacks the Secrets, and so must not join.
func (n namespace) checkPeerPortIsClosed(peer kubenode.Pod) {
	const format = `apiVersion: v1
kind: Pod
metadata: {name: outsider}
spec:
  restartPolicy: Never
  enableServiceLinks: false
  containers:
    - name: ringlog
      image: ringlog:new
      imagePullPolicy: Never
      env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
      args: [serve, --node-id=99, "--kafka-addr=$(IP):9092", "--peer-addr=$(IP):9093", "--peers=%s:9093",
        --set=initial.broker.registration.timeout.ms=3000]
`
	must(n.t, n.kubectl(fmt.Sprintf(format, peer.Status.PodIP), "create -f -"))
	n.awaitFailure("outsider", "no handshake")
}

type credentials struct{ password, certificate bool }

// get checks the status of a route on the admin port.
func (n securedNamespace) get(p kubenode.Pod, path string, with credentials, want int) error {
	scheme := p.Spec.Containers[0].LivenessProbe.HTTPGet.Scheme
	request, err := http.NewRequest(http.MethodGet, scheme+"://"+p.Status.PodIP+":9644"+path, nil)
	must(n.t, err)
	config := n.trust.Clone()
	if with.password {
		request.SetBasicAuth("scraper", "scraper-password")
	}
	if with.certificate {
		config.Certificates = []tls.Certificate{n.certificate}
	}
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		return fmt.Errorf("%s%s: got %s, want %d", p.Metadata.Name, path, response.Status, want)
	}
	return nil
}

// awaitAlone waits for a pod without a quorum, which must pass its liveness probe and fail its readiness probe.
func (n securedNamespace) awaitAlone(name string) {
	n.t.Helper()
	pod := n.awaitPod(name, func(p kubenode.Pod) error {
		n.ProvideVolumes(name)
		if p.Status.PodIP == "" {
			return fmt.Errorf("%s has no address", name)
		}
		probes := p.Spec.Containers[0]
		if err := n.get(p, probes.LivenessProbe.HTTPGet.Path, credentials{}, 200); err != nil {
			return err
		}
		return n.get(p, probes.ReadinessProbe.HTTPGet.Path, credentials{}, 503)
	})
	if pod.Ready() {
		n.t.Errorf("%s is ready without a quorum", name)
	}
}
