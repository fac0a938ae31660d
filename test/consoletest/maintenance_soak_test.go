package consoletest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/test/kit/testenv"
)

// TestEveryMaintenanceForm expects the same effects from the forms, with and without ACLs, and from their commands.
func TestEveryMaintenanceForm(t *testing.T) {
	if *screenshots == "" {
		testenv.SoakOnly(t)
	}
	t.Parallel()
	for _, mode := range []string{"secured", "commands", "open"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			b := startBrowser(t)
			m := startMaintained(t, mode == "secured")
			m.browser, b.tolerated, m.byCommand = b, "status of 4", mode == "commands"
			if mode == "secured" {
				m.addUsers()
				m.testHiddenActions(m.entry)
			}
			m.testReassignments()
			m.testSalvage(m.entry)
			m.testDisks()
			m.testRebalance()
			m.testMirrorChanges()
			if mode == "secured" {
				m.expectAudit("Alter Cluster", "AlterConfigs Cluster", "drop salvage entry "+m.entry, "mark-replayed salvage entry "+m.entry)
			}
			m.visit(m.ui("operations"), "Replay salvage\tdone")
			m.look()
			m.Nodes[1].Kill()
			m.visit(m.ui("disks"), "Broker 2 is not included", m.Nodes[0].DataDir)
			m.rejected("replay-salvage?topic=orders", "may be missing from broker 2")
		})
	}
}

func (m *maintained) testHiddenActions(entry string) {
	m.logIn(m.ui(""), "viewer")
	for page, text := range map[string]string{"reassignments": "Placement", "disks": m.disks[1], "mirrors": "No mirrors", "salvage?q=orders": entry, "topic?topic=orders": "Replicas"} {
		m.visit(m.ui(page), text)
		m.contains(m.value(`document.querySelector('main .button, .row-actions a, [href*=move-], [href*=salvage-entry]')?.outerHTML ?? 'no action'`), "no action")
	}
	m.logIn(m.ui(""), "operator")
}

func (m *maintained) testReassignments() {
	for _, link := range []string{"Cancel", "Cancel all"} {
		m.stallMoves()
		_, err := m.admin.AlterPartitionAssignments(m.t.Context(), kadm.AlterPartitionAssignmentsReq{"orders": {0: {2}}})
		must(m.t, err)
		m.visit(m.ui("reassignments"), "orders-0\t1\t2")
		m.look()
		m.click(link)
		m.submit("--cancel", "Canceled 1 move")
		m.expectPlacement("[1] led by 1")
	}
	m.visit(m.ui("topic?topic=orders"), "Move")
	m.click("Move")
	m.fill("to", "2")
	m.submit("--to 2", "The replicas of orders-0 are now 2")
	m.expectPlacement("[2] led by 2")
}

func (m *maintained) testRebalance() {
	m.visit(m.ui("rebalance?topic=orders&replicas=2"), "1 partition to move")
	m.submit("--replication-factor 2", "Moved 1 partition")
	m.shell("ringlog cluster move orders -p 0 --to 2,1; ringlog cluster elect orders; ringlog cluster move orders -p 0 --to 1,2")
	m.expectPlacement("[1 2] led by 2")
	m.open(m.ui("elect-leaders?topic=orders"))
	m.submit("elect orders", "Elected 1 preferred leader")
	m.expectPlacement("[1 2] led by 1")
	m.visit(m.ui("rebalance?topic=orders&replicas=1"), "deletes copies")
	m.rejected(strings.TrimPrefix(m.value("document.querySelector('main form[method=post]').action"), m.ui("")), "to confirm")
}

func (m *maintained) testSalvage(entry string) {
	m.visit(m.ui("salvage?q=orders"), entry)
	m.look()
	m.click("orders-0")
	m.expect(salvagedMarkup, "shipped")
	m.look()
	m.click("Replay")
	m.fill("execute", "true")
	m.submit("--execute", "Appended 2 records")
	m.look()
	m.contains(m.outcome("operator", "replay-salvage?execute=true&id="+entry), "Appended 0 records")
	m.visit(m.ui("salvage?q=orders"), "orders-0\treplayed")
	m.click("Drop")
	m.fill("confirm", "orders")
	m.submit(entry, "were dropped")
	m.contains(m.shell("ringlog salvage list orders; ringlog salvage drop damaged large --execute"), "Found no salvage entries")
}

func (m *maintained) testDisks() {
	const rate = "ringlog config set broker 2 replica.alter.log.dirs.io.max.bytes.per.second="
	second := m.ui("disk?node=2&q=orders&disk=" + m.disks[1])
	m.rejected("move-replicas?node=2&topic=orders&to="+m.directory, "not found; the broker has")
	m.shell("ringlog disk move orders --broker 2 --to " + m.disks[0] + "; " + rate + "1")
	move, moved := "move-replicas?node=2&topic=orders&to="+m.disks[1], make(chan string, 1)
	go func() { moved <- m.request("operator", "POST", move) }()
	m.visit(second, "orders-0\tarriving")
	m.look()
	m.rejected(move, "already running")
	if m.ClientConfig != "" { // one mode waits for the response
		m.contains(<-moved, `"state":"running"`)
	}
	m.click("Cancel")
	m.submit("--cancel", "Canceled 1 move")
	m.eventually("the move was canceled", func() string { return m.request("operator", "GET", "operations?limit=2") })
	m.shell(rate + "1000000000")

	m.visit(m.ui("disk?node=2&q=orders&disk="+m.disks[0]), "orders-0\tok")
	m.click("Move")
	m.submit(m.disks[1], "Moved 1 replica")
	m.visit(second, "orders-0\tok")
	m.visit(m.ui("disks"), m.disks[1])
	m.click("Drain")
	m.submit(m.disks[1], "is drained")
	m.visit(m.ui("disks"), "online cordoned\t0\t")
	m.look()
	m.click("Cancel drain")
	m.submit("--cancel", "is not listed in cordoned.log.dirs")
	m.visit(m.ui("disks"), m.disks[1]+"\tonline\t0\t")
}

func (m *maintained) testMirrorChanges() {
	source := startStandalone(m.t)
	source.shell("ringlog topic create a.b a-b --partitions 1; echo first | ringlog produce a.b")
	m.open(m.ui("create-mirror"))
	m.fill("source", "alice:hunter2@"+source.Address, "topics", "a.*", "interval", "100ms", "replication-factor", "1", "mirror", "east")
	m.click("Create mirror")
	m.expect("credentials belong in")
	if m.command("east"); strings.Contains(m.value("location.href + document.documentElement.outerHTML"), "hunter2") {
		m.t.Error("the page has the password")
	}
	m.fill("source", source.Address)
	m.submit(source.Address, "The change was made")
	m.rejected("delete-mirror?mirror=east", "are not promoted")
	act := func(link string, states ...string) { // the last link is that of a.b, or of the whole mirror
		m.t.Helper()
		m.visit(m.ui("mirrors"), states...)
		m.navigate(`[...document.querySelectorAll('main a')].findLast(a => a.innerText === ` + quoted(link) + ` && !a.href.includes('a-b')).click()`)
	}
	act("Pause", "a.b\tmirroring")
	m.submit("pause", "paused")
	m.rejected("promote-mirror?mirror=east&give-up-after=0s", "ot promoted: ")
	m.visit(m.ui("mirrors"), "a.b\tpaused", "a-b\tmirroring")
	m.look()
	act("Resume")
	m.submit("resume", "The change was made")
	act("Change", "a.b\tmirroring")
	m.fill("throttle", "50MB/s")
	m.submit("50MB/s", "The change was made")
	act("Resync", "at most 50")
	topicID := func() kadm.TopicID {
		topics, err := m.admin.ListTopics(m.t.Context(), "a.b")
		must(m.t, err)
		return topics["a.b"].ID
	}
	before := topicID()
	m.fill("confirm", "east")
	m.submit("--discard", "The change was made")
	m.eventually("true", func() string { return fmt.Sprint(topicID() != before) })
	act("Promote", "a.b\tmirroring")
	m.submit("promote", "Promoted 1 topic")
	source.shell("echo late | ringlog produce a.b")
	m.rejected("promote-mirror?mirror=east&topics=a[.]b", "may be incomplete: a.b-0 lacks the source's offsets 1 to 1")
	act("Fail over", "a.b\tpromoted")
	m.fill("confirm", "east")
	m.submit("failover", "Failed over")
	act("Delete", "a-b\tpromoted")
	m.submit("delete", "Deleted")
	m.visit(m.ui("mirrors"), "No mirrors")
}
