package charttest

import (
	"fmt"
	"strings"
)

// testResize follows the table of changes in docs/operating/kubernetes.md. One set of records must survive them all.
func testResize(plain namespace) {
	n := plain.withSecrets()
	n.deploy("--set=broker.replicaCount=1,removeSecurity.sasl=1")
	n.awaitRollout()
	n.mustCLI("", "topic create orders --partitions 4")
	var records strings.Builder
	for i := range 100 {
		fmt.Fprintf(&records, "%d:record\n", i)
	}
	n.mustCLI(records.String(), "produce orders --key-delimiter :")
	n.deploy() // revision 2
	n.awaitRollout()

	addAndRemoveCapacity(plain)
	// A cluster that has a user does not create admin when SASL is turned on.
	n.mustCLI("password", "user create app --password-stdin")
	n.mustCLI(adminPassword, "user create admin --mechanism SCRAM-SHA-512 --password-stdin")

	// Helm trusts the list, so nothing prevents this mistake. Restoring the count must undo it.
	n.restartWith("--set=broker.replicaCount=1,broker.decommissioned={1,2}")
	n.awaitAlone("ringlog-0")

	addAndRemoveSecurity(n)
	n.awaitHealthy()
	if got := strings.Count(n.mustCLI("", "consume orders --until end"), "record\n"); got != 100 {
		n.t.Errorf("read %d of 100 records", got)
	}
}

// restartWith replaces all pods together.
func (n namespace) restartWith(values ...string) {
	n.t.Helper()
	n.deploy(append(values, onDelete)...)
	n.deletePods()
}

func addAndRemoveCapacity(n namespace) {
	const orphan = "delete statefulset ringlog --cascade=orphan"
	must(n.t, n.kubectl("", orphan))
	n.deploy("--set=broker.replicaCount=4,broker.persistence.disks=2")
	for _, name := range []string{"ringlog-0", "ringlog-1", "ringlog-2"} {
		n.deletePods(name)
		n.awaitReady(name)
	}
	n.awaitRollout()
	n.mustCLI("", "cluster balance --execute")

	n.mustCLI("", "cluster decommission 3")
	n.deploy("--set=broker.decommissioned={3},broker.persistence.disks=2")
	n.awaitRollout()
	must(n.t, n.kubectl("", "delete pvc data-ringlog-3 data1-ringlog-3"))

	for broker := range 3 {
		n.mustCLI("", fmt.Sprint("disk drain /var/lib/ringlog-1 --broker ", broker))
	}
	must(n.t, n.kubectl("", orphan))
	n.deploy("--set=broker.persistence.drained={1}")
	n.awaitRollout()
	must(n.t, n.kubectl("", "delete pvc data1-ringlog-0 data1-ringlog-1 data1-ringlog-2"))
}

func addAndRemoveSecurity(n securedNamespace) {
	t, sasl := n.t, profile("sasl")
	const (
		encrypted    = "--set=tls.enabled=true,tls.existingSecret=ringlog-tls,externalAccess.firstNodePort=31110"
		certificates = "--set=tls.requireClientCertificate=true"
	)
	n.restartWith(sasl, encrypted, certificates)
	first := n.awaitRollout()[0]
	n.addScraper()
	await(t, func() error { return n.get(first, "/metrics", credentials{password: true, certificate: true}, 200) })
	must(t, n.get(first, "/metrics", credentials{password: true}, 403))
	must(t, n.get(first, "/metrics", credentials{certificate: true}, 401))

	// A rollback skips the chart's checks, and so does a manifest from `helm template`.
	must(t, n.helm("rollback", "ringlog", "2"))
	n.awaitFailure("ringlog-2", "clients.sasl")
	manifest := render(t, "--namespace="+n.Name, sharedNode, quickProbe, sasl, encrypted, onDelete)
	must(t, n.kubectl(manifest, "apply --server-side --field-manager=helm -f -"))
	n.deletePods("ringlog-2")
	n.awaitFailure("ringlog-2", "(admin.certificates, clients.certificates)")

	broken := saslSecret()
	broken["peer-password"] = `a";//rest`
	n.setSecret("ringlog-sasl", broken)
	n.restartWith(sasl, encrypted, certificates, "--take-ownership")
	n.awaitFailure("ringlog-0", "unescaped quote")

	const removal = "--set=removeSecurity.tls=1,removeSecurity.certificates=1,removeSecurity.sasl="
	n.restartWith(removal + "1")
	n.awaitFailure("ringlog-0", "sasl:2") // the first revision has used up that number
	n.restartWith(removal + "2")
	n.awaitRollout()
}
