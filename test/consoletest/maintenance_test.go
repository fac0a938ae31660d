package consoletest

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/salvageadmin"
)

// TestMaintenance submits one form of each subject, without ACLs. TestEveryMaintenanceForm has the others.
func TestMaintenance(t *testing.T) {
	t.Parallel()
	b := startBrowser(t)
	m := startMaintained(t, false)
	m.browser = b
	m.testRejections()
	m.testExport()

	m.open(m.ui("replay-salvage?execute=false&id=" + m.entry))
	m.contains(m.value("document.querySelector('[name=execute] :checked').text"), "Dry run")
	m.fill("execute", "true")
	m.submit("--execute", "Appended 2 records")
	m.testIndexLimit()

	m.open(m.ui("move-partition?topic=orders&partition=0&to=2"))
	m.submit("--to 2", "The replicas of orders-0 are now 2")
	m.expectPlacement("[2] led by 2")

	m.shell("ringlog disk move orders --broker 2 --to " + m.disks[1])
	m.visit(m.ui("drain-disk?node=2&disk="+m.disks[1]), "orders-0")
	m.submit(m.disks[1], "is drained")
	m.awaitPage("operator", "disk?node=2&disk="+m.disks[0], `"orders"`)

	source := startStandalone(t)
	source.shell("ringlog topic create copied --partitions 1; echo first | ringlog produce copied")
	m.open(m.ui("create-mirror?mirror=east&topics=copied&interval=100ms&replication-factor=1&source=" + source.Address))
	m.submit(source.Address, "The change was made")
	m.awaitPage("operator", "mirrors", `"name":"copied"`)
	m.shell("ringlog mirror pause east")
	m.testStop("promote-mirror?mirror=east&give-up-after=1h", "Waiting: ", func(id string) {
		m.open(m.ui("operation?id=" + id))
		m.click("Stop")
	})
	m.shell("ringlog mirror resume east")
	m.contains(m.outcome("operator", "promote-mirror?mirror=east"), "Promoted 1 topic")
	source.shell("echo late | ringlog produce copied")
	m.rejected("promote-mirror?mirror=east&topics=copied", "may be incomplete: copied-0 lacks the source's offsets 1 to 1")
}

// testStop starts a change, and stops it once it reports some progress.
func (m *maintained) testStop(change, progress string, stop func(id string)) {
	responded := make(chan string, 1)
	go func() { responded <- m.request("operator", "POST", change) }()
	m.awaitPage("operator", "operations?limit=1", progress)
	id := firstID(m.request("operator", "GET", "operations?limit=1"))
	stop(id)
	m.awaitPage("operator", "operation?id="+id, `"state":"stopped"`)
	m.rejected("stop-operation?id="+id, "already ended")
	<-responded
}

func (m *maintained) testRejections() {
	m.rejected("move-partition?topic=orders&partition=0&to=1,2", "replication factor of 1")
	m.rejected("move-partition?topic=orders&partition=9&to=2", "UNKNOWN_TOPIC_OR_PARTITION")
	m.rejected("cancel-reassignments?topic=orders&partition=0", "is not moving")
	m.rejected("rebalance?topic=orders&replicas=2&plan=other", "differs from the preview")
	for _, change := range []string{"resync-mirror?topics=a.*", "delete-mirror?discard=true", "failover-mirror?", "promote-mirror?accept-gaps=true", "promote-mirror?exclude-groups=g"} {
		m.rejected(change+"&mirror=east", "to confirm")
	}
	m.rejected("replay-salvage?topic=damaged", "corrupt records were left out")
	m.rejected("replay-salvage?topic=large&to=orders", "more memory than a broker allows")
	m.rejected("replay-salvage?execute=true&allow-overwrite=true&id="+m.entry, "to confirm")
	m.rejected("replay-salvage?topic=damaged&id="+m.entry, "belongs to topic")
	m.rejected("drop-salvage?topic=orders&confirm=orders", "id is required")
	m.rejected("resync-mirror?mirror=east&confirm=east", "topics is required")
	m.rejected("drop-salvage?confirm=damaged&id="+m.entry, "to confirm")
	m.contains(m.outcome("operator", "replay-salvage?id="+m.entry), "would append 2 records")
}

func (m *maintained) testExport() {
	m.awaitPage("operator", "export-salvage?id="+m.entry, m.shell("ringlog salvage export orders"))
	m.awaitPage("operator", "export-salvage?topic=large", "more memory than a broker allows")
	m.awaitPage("operator", "export-salvage?topic=damaged", "unexpected EOF")
	m.eventually("connection reset", func() string {
		conn, err := net.Dial("tcp", m.Nodes[0].Admin)
		must(m.t, err)
		defer conn.Close()
		fmt.Fprintf(conn, "GET /v1/console/export-salvage?topic=damaged HTTP/1.0\r\nHost: %s\r\n\r\n", m.Nodes[0].Admin)
		_, err = io.ReadAll(conn)
		return fmt.Sprint(err)
	})
}

// testIndexLimit needs a replayed entry. It has a limit of its own, because the console's takes a million records.
func (m *maintained) testIndexLimit() {
	listing, err := salvageadmin.List(m.t.Context(), m.kafka)
	must(m.t, err)
	listing.Select(nil, []string{m.entry})
	for allowDuplicates, want := range map[bool]string{true: "too many records", false: "has already: too many records"} {
		replay := salvageadmin.Replay{Limits: salvageadmin.Limits{IndexBytes: 1}, AllowDuplicates: allowDuplicates, Patience: devcluster.Timeout,
			Progress: func(int64) {}, Scanned: func(_, _ int64) {}, Warn: func(string) {}}
		m.contains(fmt.Sprintf("%#v", replay.Run(m.t.Context(), m.kafka, listing.Entries)), want)
	}
}

// TestMaintenanceRunsAsItsUser needs no browser.
func TestMaintenanceRunsAsItsUser(t *testing.T) {
	t.Parallel()
	m := startMaintained(t, true)
	m.addUsers()
	for _, page := range []string{"replay-salvage", "drop-salvage"} {
		m.rejectedAs("viewer", page+"?confirm=orders&id="+m.entry, `403 Forbidden: {"error":"User:viewer lacks the ACL`)
	}
	for _, page := range []string{"export-salvage", "salvage-entry"} {
		m.awaitPage("viewer", page+"?id="+m.entry, "403 Forbidden")
	}
	m.contains(m.outcome("operator", "drop-salvage?confirm=orders&id="+m.entry), "were dropped")
	m.expectAudit("drop salvage entry " + m.entry)
	m.awaitPage("viewer", "operations", `"total":0,`)

	m.stallMoves()
	m.testStop("move-partition?topic=orders&partition=0&to=2", "1 partition to move", func(id string) {
		m.contains(m.request("viewer", "POST", "stop-operation?id="+id), "404 Not Found")
		m.request("operator", "POST", "stop-operation?id="+id)
		m.eventually("stop operation "+id, func() string { return m.shell("grep User:operator '" + m.directory + "/audit-1'") })
	})
	for _, c := range []struct{ revocation, reason string }{
		{"ringlog user delete operator; echo " + testPassword + " | ringlog user create operator --password-stdin", "password was changed or deleted"},
		{"ringlog acl create --deny-principal operator --operation all --topic orders", "UNKNOWN_TOPIC_OR_PARTITION"},
	} {
		responded := make(chan string, 1)
		go func() { responded <- m.request("operator", "POST", "move-partition?topic=orders&partition=0&to=2") }()
		m.awaitPage("operator", "operations?limit=1", "1 partition to move")
		m.shell(c.revocation)
		m.awaitPage("operator", "operations?limit=1", c.reason)
		<-responded
	}
	m.testSalvageWithoutRemoteAuthorizer()
}

func (m *maintained) testSalvageWithoutRemoteAuthorizer() {
	holder := m.Nodes[1]
	holder.Kill()
	holder.Argv = append(holder.Argv, "--set", "authorizer.class.name=", "--set", "super.users=", "--set", "ringlog.remove.security=sasl:1")
	must(m.t, holder.Start(m.t.Context()))
	m.rejectedAs("viewer", "replay-salvage?topic=damaged&to=orders&execute=true", "lacks the ACL for Write on topic")
	m.awaitPage("viewer", "export-salvage?id="+m.orphan, "lacks the ACL for Alter on cluster")
	for _, change := range []string{"replay-salvage?to=damaged", "drop-salvage?confirm=large"} {
		m.rejectedAs("viewer", change+"&id="+m.orphan, "lacks the ACL for Alter on cluster")
	}
}

func (m *maintained) addUsers() {
	m.shell(`for user in operator viewer; do echo ` + testPassword + ` | ringlog user create $user --password-stdin; done
		ringlog acl create --allow-principal operator --operation all --cluster --topic '*'
		ringlog acl create --allow-principal viewer --operation read --operation write --topic damaged
		ringlog acl create --allow-principal viewer --operation describe --cluster --topic orders`)
	m.awaitPage("viewer", "salvage", m.entry)
}

// expectAudit looks for the operator's entries on broker 2.
func (m *maintained) expectAudit(details ...string) {
	for _, detail := range details {
		m.eventually(detail, func() (own string) {
			audit, err := os.ReadFile(filepath.Join(m.directory, "audit-2"))
			must(m.t, err)
			for line := range strings.Lines(string(audit)) {
				if strings.Contains(line, "User:operator") && strings.Contains(line, "ADMIN") {
					own += line
				}
			}
			return own
		})
	}
}
