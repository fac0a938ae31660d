package charttest

import "testing"

// TestUpgrades checks which changes Helm and the API server accept. The pods get no volumes, and so stay pending.
func TestUpgrades(t *testing.T) {
	useTools(t)
	t.Parallel()
	scenario := func(name string, steps func(*testing.T, namespace)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			steps(t, newNamespace(t, name))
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
		n.awaitClaims("data-ringlog-3 data-ringlog-4")
		wantError(t, n.upgrade("--set=broker.decommissioned={4}"), "decommission 3")
		must(t, n.upgrade("--set=broker.decommissioned={3,4}"))
		must(t, n.kubectl("", "delete pvc data-ringlog-3 data-ringlog-4"))
		const ports = "--set=externalAccess.firstNodePort=31100"
		wantError(t, n.upgrade(profile("sasl"), ports), "all nodes together")
		must(t, n.upgrade(profile("sasl"), ports, onDelete))
		must(t, n.upgrade(profile("sasl"), ports))
		must(t, n.kubectl("", "delete statefulset ringlog"))
		wantError(t, n.upgrade("--set=removeSecurity.sasl=1"), "from SASL_PLAINTEXT to PLAINTEXT")
	})
	scenario("secured", func(t *testing.T, n namespace) {
		install := func() {
			must(t, n.upgrade(profile("sasl"), "--set=externalAccess.enabled=false,tls.enabled=true,tls.existingSecret=s"))
			n.awaitClaims("data-ringlog-0 data-ringlog-1 data-ringlog-2")
		}
		install()
		wantError(t, n.helm("upgrade", "ringlog", chart, onDelete), "turn off sasl")
		must(t, n.helm("upgrade", "--install", "other", chart))
		must(t, n.helm("uninstall", "ringlog"))
		must(t, n.kubectl("", "delete pvc -l app=ringlog"))
		must(t, n.upgrade("--dry-run=server")) // there is no data to protect
		install()
		must(t, n.helm("uninstall", "ringlog"))
		wantError(t, n.upgrade(), "turn off sasl")
		wantError(t, n.upgrade("--set=removeSecurity.sasl=1"), "turn off tls")
		must(t, n.upgrade("--set=removeSecurity.sasl=1,removeSecurity.tls=1"))
		must(t, n.upgrade())
	})
	scenario("dedicated", func(t *testing.T, n namespace) {
		n.addMonitoringTypes()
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
		n.awaitClaims("data1-ringlog-2 data-ringlog-controller-2")
		must(t, n.helm("uninstall", "ringlog"))
		rejectsLosses()
		must(t, upgrade("broker.persistence.disks=1,broker.persistence.drained={1}"))
	})
}
