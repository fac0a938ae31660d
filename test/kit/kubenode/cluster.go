package kubenode

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/internal/auth/devcert"
)

const (
	// Address is the node's IP address. enter.sh and the files in config repeat it.
	Address = "10.88.0.1"
	// Zone is the node's label topology.kubernetes.io/zone.
	Zone = "zone-a"

	nodeName = "kubenode"
	server   = "https://" + Address + ":6443"

	// These paths are private to the mount namespace.
	home       = "/var/lib/kubenode/"
	caFile     = home + "ca.pem"
	keyFile    = home + "admin.pem" // the certificate and key of every client and of the API server
	kubeconfig = home + "default.kubeconfig"

	needsCgroupV1 = "the test's kubelet needs cgroup v1; run `make deploy-test` on a machine that has it"
)

//go:embed config
var config embed.FS

var (
	controlPlane = sync.OnceValue(startControlPlane)
	apiClient    *http.Client // set by startControlPlane

	node struct {
		once sync.Once
		err  error
	}
)

// useControlPlane starts the control plane if it is not running.
func useControlPlane(t testing.TB) {
	t.Helper()
	if err := controlPlane(); err != nil {
		t.Fatal(err)
	}
}

// UseNode also starts the node, or skips the test. CoreDNS caches the names in the given namespaces for 30 s, as it does
// by default in kubeadm's clusters, and no others. Only the first call's arguments count.
func UseNode(t testing.TB, cached ...string) {
	t.Helper()
	if !hasCgroupV1() {
		t.Skip(needsCgroupV1)
	}
	useControlPlane(t)
	node.once.Do(func() { node.err = startNode(cached) })
	if node.err != nil {
		t.Fatal(node.err)
	}
}

func startControlPlane() error {
	if !isolated() {
		return errors.New("TestMain did not call kubenode.Isolate, or RINGLOG_DEPLOY is not set")
	}
	if err := errors.Join(issueCertificates(), writeKubeconfig(kubeconfig, "default"), os.CopyFS(home, config)); err != nil {
		return err
	}
	startDaemon("etcd", "--data-dir="+home+"etcd", "--unsafe-no-fsync")
	startDaemon("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--advertise-address="+Address,
		"--service-cluster-ip-range=10.89.0.0/16",
		"--service-node-port-range=31080-32767", // ports up to 31131 are not assigned at random
		"--feature-gates=PodTopologyLabelsAdmission=true",
		"--watch-cache=false", // older versions of etcd do not report their progress to it, so a new watch can time out
		"--tls-cert-file="+keyFile, "--tls-private-key-file="+keyFile, "--client-ca-file="+caFile,
		"--kubelet-client-certificate="+keyFile, "--kubelet-client-key="+keyFile, "--kubelet-preferred-address-types=InternalIP",
		"--service-account-issuer=kubenode", "--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile)
	if err := Await(func() error { return exists("/readyz") }); err != nil {
		return err
	}
	startDaemon("kube-scheduler", "--kubeconfig="+kubeconfig, "--secure-port=0", "--leader-elect=false")
	startDaemon("kube-controller-manager", "--kubeconfig="+kubeconfig, "--secure-port=0", "--leader-elect=false",
		"--root-ca-file="+caFile, "--flex-volume-plugin-dir="+home+"volume-plugins",
		"--node-monitor-grace-period=1h") // a busy machine must not make every pod unready
	return Await(func() error { return exists("/api/v1/namespaces/default/serviceaccounts/default") })
}

func startNode(cached []string) error {
	if err := os.WriteFile(home+"Corefile", []byte(corefile(cached)), 0o600); err != nil {
		return err
	}
	startDaemon("containerd", "--config="+home+"config/containerd.toml")
	startDaemon("coredns", "-conf="+home+"Corefile")
	if err := Await(func() error { return run("ctr", "version") }); err != nil {
		return err
	}
	if err := importPauseImage(); err != nil {
		return err
	}
	startDaemon("kubelet", "--kubeconfig="+kubeconfig, "--config="+home+"config/kubelet.yaml", "--node-ip="+Address,
		"--node-labels=topology.kubernetes.io/zone="+Zone)
	// The zeros leave the kernel's connection tracking as it is.
	startDaemon("kube-proxy", "--kubeconfig="+kubeconfig, "--proxy-mode=nftables", "--oom-score-adj=0",
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
	return Await(func() error {
		if err := exists("/api/v1/nodes/" + nodeName); err != nil {
			return err
		}
		_, err := net.DefaultResolver.LookupHost(context.Background(), "kubernetes.default.svc")
		return err
	})
}

func corefile(cached []string) string {
	var cache string
	if len(cached) > 0 {
		cache = "cache 30 " + strings.Join(cached, ".svc.cluster.local ") + ".svc.cluster.local"
	}
	return fmt.Sprintf(`. {
	kubernetes cluster.local {
		kubeconfig %s kubenode
		ttl 30
	}
	%s
}
`, kubeconfig, cache)
}

func issueCertificates() error {
	expires := time.Now().AddDate(0, 0, 1)
	ca, err := devcert.Issue(caFile, "ca", expires, nil)
	if err != nil {
		return err
	}
	admin, err := devcert.Issue(keyFile, "admin", expires, ca, func(c *x509.Certificate) {
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(Address))
	})
	if err != nil {
		return err
	}
	trust := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{*admin}}
	trust.RootCAs.AddCert(ca.Leaf)
	apiClient = &http.Client{Transport: &http.Transport{TLSClientConfig: trust}}
	return nil
}

func writeKubeconfig(path, namespace string) error {
	const format = `current-context: kubenode
contexts: [{name: kubenode, context: {cluster: kubenode, user: admin, namespace: %q}}]
clusters: [{name: kubenode, cluster: {server: %q, certificate-authority: %s}}]
users: [{name: admin, user: {client-certificate: %s, client-key: %[4]s}}]
`
	return os.WriteFile(path, fmt.Appendf(nil, format, namespace, server, caFile, keyFile), 0o600)
}

func run(program string, args ...string) error {
	if output, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, output)
	}
	return nil
}
