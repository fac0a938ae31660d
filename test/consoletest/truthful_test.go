package consoletest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestPagesAreTruthful covers changes that would have no effect, and pages that could be stale or false.
func TestPagesAreTruthful(t *testing.T) {
	t.Parallel()
	a := accessRig{startBrowser(t), startSecured(t, "transaction.state.log.num.partitions=1")}
	a.tolerated = "Failed to load resource"
	a.logIn(a.s.ui(""), "admin")
	a.s.shell("ringlog topic create pay pay2 --partitions 1")
	step := func(name string, run func()) {
		t.Run(name, func(t *testing.T) {
			a.t, a.s.t = t, t
			run()
		})
	}
	step("changes without effect", a.testChangesWithoutEffect)
	step("filters", a.testFilters)
	step("repeated re-drive", a.testRepeatedRedrive)
	step("transactional records", a.testTransactionalRecords)
	step("refresh with a selection", a.testRefreshWithSelection)
	step("tail state", a.testTailState)
}

// expectNo waits until the page no longer shows a text.
func (a accessRig) expectNo(text string) {
	a.t.Helper()
	a.await("!" + showing([]string{text}))
}

func (a accessRig) testChangesWithoutEffect() {
	for _, c := range []struct {
		page, want string
		fields     []string
	}{
		{"alter-topic?topic=pay", "the closest name is retention.ms", []string{"config", "retenton.ms="}},
		{"create-topic", "the closest name is retention.ms", []string{"topic", "new", "config", "retenton.ms="}},
		{"create-acl?preset=consumer", "an ACL for each topic", []string{"principal", "eve", "topic", "secret,pay", "group", "g"}},
		{"set-quota", `write "alice"`, []string{"user", "User:alice", "value", "1MB"}},
		{"set-quota", "set the default", []string{"user", "*", "value", "1MB"}},
	} {
		a.open(a.s.ui(c.page))
		a.fill(c.fields...)
		a.navigate(fmt.Sprintf("document.querySelector('main [name=%s]').form.requestSubmit()", c.fields[0]))
		a.expect(c.want)
	}
	if got := a.s.shell("ringlog acl list --json; ringlog quota list --json"); got != "[]\n[]\n" {
		a.t.Errorf("ACLs and quotas: %s", got)
	}

	// Such an ACL from another tool can still be deleted.
	created, err := a.s.admin.CreateACLs(a.t.Context(), kadm.NewACLs().Deny("User:eve").DenyHosts().Topics("secret,pay").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	must(a.t, err)
	must(a.t, created[0].Err)
	a.open(a.s.ui("acls"))
	a.follow("Delete", "secret,pay")
	a.s.shell(a.command("secret,pay"))
	a.visit(a.s.ui("acls"), "No ACLs")
}

func (a accessRig) testFilters() {
	a.s.addUser("alice")
	a.s.shell(`ringlog acl create --allow-principal alice --allow-principal alice2 --allow-principal '*' --operation read --topic pay
		ringlog quota set --user alice producer_byte_rate=1MB
		ringlog group reset first --topic pay --to start --execute; ringlog group reset second --topic pay2 --to start --execute`)
	for page, entry := range map[string]string{"users": "user", "acls": "ACL", "quotas": "quota", "transactions": "open transaction", "queues": "queue",
		"groups": "group", "topics": "topic", "clients": "client", "salvage": "salvage entry", "broker-config": "setting"} {
		a.open(a.s.ui(page))
		a.fill("q", "absent")
		a.expect("No " + entry + " matches")
	}
	a.visit(a.s.ui("quotas?page=2"), "The list ends before this page")
	a.click("Go to the first page")
	a.expect("alice")

	a.open(a.s.ui("users"))
	a.follow("ACLs", "alice")
	a.expect("Applying to User:alice", "User:*")
	a.expectNo("alice2")
	a.sound()
	a.tick("[name=principal]")
	a.expect("alice2")
	a.visit(a.s.ui("groups?topic=pay"), "first")
	a.expectNo("second")
}

func (a accessRig) testRepeatedRedrive() {
	a.s.shell(`ringlog topic create jobs --partitions 1; ringlog topic create dlq.jobs --partitions 1 --set errors.deadletterqueue.group.enable=true
		ringlog config set group mail share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq.jobs; seq 3 | ringlog produce jobs`)
	worker, err := kgo.NewClient(append(slices.Clip(a.s.kafka.Opts()), kgo.ShareGroup("mail"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond))...)
	must(a.t, err)
	defer worker.Close()
	jobs := &site{t: a.t}
	for range 3 {
		jobs.finish(worker, kgo.AckReject)
	}
	for range 3 {
		a.visit(a.s.ui("redrive?group=mail"), "jobs 0 · 0", "jobs 0 · 2")
		a.tick("[name=again]")
		a.tick("#letters [name=source][value^='jobs:0:0:']")
		a.click("Re-drive selected letters")
		a.expect("available to the queue again", "2\nrecords; letters go to dlq.jobs")
		jobs.finish(worker, kgo.AckAccept)
	}
	if got := a.s.shell("ringlog queue describe mail --json"); !strings.Contains(strings.ReplaceAll(got, " ", ""), `"dead":2`) {
		a.t.Errorf("queue describe: %s", got)
	}
	a.visit(a.s.ui("redrive?group=mail&value=absent"), "No dead letter matches")
}

func (a accessRig) testTransactionalRecords() {
	ctx := a.t.Context()
	producer, err := kgo.NewClient(append(slices.Clip(a.s.kafka.Opts()), kgo.TransactionalID("payments"), kgo.TransactionTimeout(10*time.Minute))...)
	must(a.t, err)
	defer producer.Close()
	begin := func(value string) {
		must(a.t, producer.BeginTransaction())
		must(a.t, producer.ProduceSync(ctx, &kgo.Record{Topic: "pay", Value: []byte(value)}).FirstErr())
	}
	begin("one")
	must(a.t, producer.EndTransaction(ctx, kgo.TryCommit))
	begin("two")
	must(a.t, producer.EndTransaction(ctx, kgo.TryAbort))
	begin("three")

	a.visit(a.s.ui("records?topic=pay&committed=false"), "not yet stable three", "aborted two")
	a.await("document.querySelectorAll('#rows .badge').length === 2")
	a.visit(a.s.ui("record?topic=pay&offset=0"), "The transaction was committed")
	a.click("Next")
	a.expect("offset 2", "The transaction was aborted")
	a.sound()
	a.click("Next")
	a.expect("offset 4", "is still open")
	a.click("Previous")
	a.expect("offset 2")

	must(a.t, producer.EndTransaction(ctx, kgo.TryCommit))
	a.visit(a.s.ui("record?topic=pay&offset=4"), "The transaction was committed")
	a.await("!document.querySelector('a[rel=next]')") // only a marker follows
	a.visit(a.s.ui("records?topic=pay&q=absent"), "No record matches")
}

func (a accessRig) testRefreshWithSelection() {
	a.open(a.s.ui("topics"))
	a.value("getSelection().selectAllChildren(document.querySelector('h1'))")
	a.s.shell("ringlog topic create unseen")
	a.expect("unseen")
	if selected := a.value("getSelection().getRangeAt(0).toString()"); selected != "Topics" {
		a.t.Errorf("after a refresh the selection is %q", selected)
	}
}

func (a accessRig) testTailState() {
	awaitState := func(state string) {
		a.t.Helper()
		a.await("document.querySelector('#live').textContent === " + quoted(state))
	}
	a.open(a.s.ui("records?topic=pay2&tail=true"))
	a.value("getSelection().selectAllChildren(document.querySelector('h1'))")
	a.s.shell("ringlog topic alter pay2 --partitions 2 --yes; echo in-the-new-partition | ringlog produce pay2 --partition 1")
	a.expect("in-the-new-partition")
	awaitState("live")
	a.s.shell("ringlog topic delete pay2")
	awaitState("interrupted")
	a.expect("no topic")
	a.value("document.querySelector('#pause').click()")
	a.s.shell("ringlog topic create pay2 --partitions 2; echo in-the-new-topic | ringlog produce pay2 --partition 1")
	a.value("document.querySelector('#pause').click()")
	a.expect("in-the-new-topic")
	awaitState("live")
	a.s.Kill()
	awaitState("interrupted")
}
