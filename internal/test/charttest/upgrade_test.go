package charttest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"ringlog/internal/security/devcert"
)

// The tests have their own network namespace, so the ports are free.
const kubeconfig = `current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:16443", certificate-authority: ca.pem}}]
users: [{name: test, user: {client-certificate: key.pem, client-key: key.pem}}]
`

func startDaemon(t *testing.T, tool string, args ...string) {
	var output strings.Builder
	command := exec.CommandContext(t.Context(), tools+tool, args...)
	command.Stderr = &output
	must(t, command.Start())
	t.Cleanup(func() {
		if err := command.Wait(); command.ProcessState.Exited() {
			t.Errorf("%s: %v\n%s", tool, err, &output)
		}
	})
}

// startAPIServer returns the flag that selects the server. No controller or kubelet runs.
func startAPIServer(t *testing.T) string {
	dir, expires := t.TempDir(), time.Now().Add(time.Hour)
	key, etcd, config := dir+"/key.pem", "http://127.0.0.1:12379", "--kubeconfig="+dir+"/config"
	ca, err := devcert.Issue(dir+"/ca.pem", "ca", expires, nil)
	must(t, err)
	_, err = devcert.Issue(key, "test", expires, ca)
	must(t, err)
	must(t, os.WriteFile(dir+"/config", []byte(kubeconfig), 0o600))
	startDaemon(t, "etcd", "--data-dir="+dir+"/etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--unsafe-no-fsync")
	startDaemon(t, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--secure-port=16443",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--tls-cert-file="+key, "--tls-private-key-file="+key, "--client-ca-file="+dir+"/ca.pem",
		"--service-account-issuer=test", "--service-account-key-file="+key, "--service-account-signing-key-file="+key)
	await(t, func() error {
		_, err := run(t, "", "kubectl", config, "get", "--raw=/readyz")
		return err
	})
	return config
}

type namespace struct {
	t     *testing.T
	flags []string
}

func (n namespace) kubectl(input, command string) error {
	_, err := run(n.t, input, "kubectl", append(strings.Fields(command), n.flags...)...)
	return err
}

func (n namespace) helm(args ...string) error {
	_, err := run(n.t, "", "helm", append(args, n.flags...)...)
	return err
}

func (n namespace) upgrade(args ...string) error {
	return n.helm(append([]string{"upgrade", "--install", "--reset-values", "ringlog", chart}, args...)...)
}

// claim does the work of the StatefulSet controller.
func (n namespace) claim(name string) {
	must(n.t, n.kubectl(fmt.Sprintf(`apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}`, name), "create -f -"))
}

func TestUpgrades(t *testing.T) {
	useTools(t)
	config := startAPIServer(t)
	scenario := func(name string, steps func(*testing.T, namespace)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := namespace{t, []string{config, "--namespace=" + name}}
			must(t, n.kubectl("", "create namespace "+name))
			steps(t, n)
		})
	}
	scenario("released", func(t *testing.T, n namespace) {
		must(t, n.kubectl("", "apply -f "+releasedPath))
		must(t, n.kubectl("", "apply -f "+manifestPath))
		for _, change := range []string{"controller.replicaCount=3", "broker.persistence.disks=2"} {
			wantError(t, n.kubectl(render(t, "--namespace=released", "--set="+change), "apply --dry-run=server -f -"), `"ringlog" is invalid`)
		}
		must(t, n.upgrade("--take-ownership", "--server-side=false"))
		must(t, n.upgrade("--set=image.tag=next"))
	})
	scenario("combined", func(t *testing.T, n namespace) {
		must(t, n.upgrade())
		wantError(t, n.upgrade("--set=controller.replicaCount=3"), "must stay 0")
		wantError(t, n.upgrade("--set=fullnameOverride=other"), "empty one")
		for _, change := range []string{"disks=2", "size=1Ti", "storageClass=fast"} {
			wantError(t, n.upgrade("--set=broker.persistence."+change), "--cascade=orphan")
		}
		must(t, n.upgrade("--set=broker.replicaCount=5"))
		wantError(t, n.upgrade("--set=broker.decommissioned={4}"), "decommission 3")
		must(t, n.upgrade("--set=broker.decommissioned={3,4}"))
		wantError(t, n.upgrade(profile("sasl")), "all nodes together")
		must(t, n.upgrade(profile("sasl"), "--set=updateStrategy.type=OnDelete"))
		must(t, n.upgrade(profile("sasl")))
		must(t, n.kubectl("", "delete statefulset ringlog"))
		wantError(t, n.upgrade(), "from SASL_PLAINTEXT to PLAINTEXT")
	})
	scenario("secured", func(t *testing.T, n namespace) {
		must(t, n.upgrade(profile("sasl"), "--set=externalAccess.enabled=false,tls.enabled=true,tls.existingSecret=s"))
		wantError(t, n.helm("upgrade", "ringlog", chart, "--set=updateStrategy.type=OnDelete"), "turn off sasl")
		must(t, n.helm("upgrade", "--install", "other", chart))
		must(t, n.helm("uninstall", "ringlog"))
		must(t, n.upgrade("--dry-run=server")) // there is no data to protect
		n.claim("data-ringlog-0")
		wantError(t, n.upgrade(), "turn off sasl")
		wantError(t, n.upgrade("--set=removeSecurity.sasl=1"), "turn off tls")
		must(t, n.upgrade("--set=removeSecurity.sasl=1,removeSecurity.tls=1"))
		must(t, n.upgrade())
	})
	scenario("dedicated", func(t *testing.T, n namespace) {
		must(t, n.kubectl("", "create -f "+tools+"schemas/crds.json"))
		await(t, func() error { return n.kubectl("", "get servicemonitors,prometheusrules") })
		upgrade := func(change string) error {
			return n.upgrade(profile("full"), "--set=rack.podsHaveZoneLabel=true,broker.persistence.size=1024Gi,"+change)
		}
		rejectsLosses := func() {
			wantError(t, upgrade("controller.replicaCount=0"), "must stay 3")
			wantError(t, upgrade("broker.replicaCount=2"), "decommission 2")
			wantError(t, upgrade("broker.persistence.disks=1"), "disk drain")
		}
		must(t, upgrade("image.tag=first"))
		must(t, upgrade("image.tag=second"))
		rejectsLosses()
		n.claim("data1-ringlog-2")
		n.claim("data-ringlog-controller-2")
		must(t, n.helm("uninstall", "ringlog"))
		rejectsLosses()
		must(t, upgrade("broker.persistence.disks=1,broker.persistence.drained={1}"))
	})
}
