package charttest

import (
	"fmt"
	"strings"
	"testing"

	"ringlog/internal/testkit/podman"
)

// testResize follows the table of changes in docs/kubernetes.md.
func testResize(t *testing.T) {
	k := newKubelet(t)
	load := func(args ...string) []pod { return k.load(render(t, append(args, image+"new")...)) }
	start := func(pods ...pod) {
		for _, p := range pods {
			k.start(p)
		}
		for _, p := range pods {
			k.awaitProbe(p, p.Readiness, 200)
		}
	}
	three := load() // so that the first pod can resolve the later ones
	start(load("--set=broker.replicaCount=1,removeSecurity.sasl=1")...)
	mustCLI(t, "", "topic create orders --partitions 4")
	var records strings.Builder
	for i := range 100 {
		fmt.Fprintf(&records, "%d:record\n", i)
	}
	mustCLI(t, records.String(), "produce orders --key-delimiter :")
	start(three[1:]...)

	k.stop(three[0])
	four := load("--set=broker.replicaCount=4,broker.persistence.disks=2")
	start(four[0])
	for _, p := range four[1:3] {
		k.stop(p)
		start(p)
	}
	start(four[3])
	mustCLI(t, "", "cluster balance --execute")
	mustCLI(t, "", "cluster decommission 3")
	podman.Run(t, "pod", "rm", "--force", four[3].name)
	for _, p := range three {
		mustCLI(t, "", fmt.Sprint("disk drain /var/lib/ringlog-1 --broker ", p.index))
	}
	// A cluster that has a user does not create admin when SASL is turned on.
	mustCLI(t, "password", "user create app --password-stdin")
	mustCLI(t, adminPassword, "user create admin --mechanism SCRAM-SHA-512 --password-stdin")
	for _, p := range three {
		k.stop(p)
	}

	// Without Helm's checks, nothing prevents this mistake. Restoring the count must undo it.
	alone := load("--set=broker.replicaCount=1")[0]
	k.start(alone)
	k.awaitProbe(alone, alone.Readiness, 503)
	podman.Run(t, "pod", "rm", "--force", alone.name)

	const encrypted = "--set=tls.enabled=true,tls.existingSecret=ringlog-tls"
	secure := func() []pod { return load(profile("sasl"), encrypted+",tls.requireClientCertificate=true") }
	start(secure()...)
	mustCLI(t, "scraper-password", "user create scraper --password-stdin")
	mustCLI(t, "", "acl create --allow-principal scraper --operation describe --cluster --topic * --group *")
	must(t, k.get(secure()[0], "/metrics", credentials{password: true}, 403))
	must(t, k.get(secure()[0], "/metrics", credentials{certificate: true}, 401))
	must(t, k.get(secure()[0], "/metrics", credentials{password: true, certificate: true}, 200))

	// A rollback applies earlier manifests without any check.
	k.stop(three[2])
	k.expectFailure(load()[2], "clients.sasl")
	k.expectFailure(load(profile("sasl"), encrypted)[2], "(admin.certificates, clients.certificates)")
	k.stop(three[1])
	k.stop(three[0])
	k.sources["ringlog-sasl"]["peer-password"] = `a";//rest`
	k.expectFailure(secure()[0], "unescaped quote")
	const removal = "--set=removeSecurity.tls=1,removeSecurity.certificates=1,removeSecurity.sasl="
	k.expectFailure(load(removal + "1")[0], "sasl:2") // the first revision has used up that number
	start(load(removal + "2")...)
	await(t, func() error { _, err := cli("", "cluster status"); return err })
	if got := strings.Count(mustCLI(t, "", "consume orders --until end"), "record\n"); got != 100 {
		t.Errorf("read %d of 100 records", got)
	}
}
