package consoletest

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

// formSite checks that a form runs once, and runs what its page shows.
type formSite struct {
	*single
	b *browser
}

func TestForms(t *testing.T) {
	t.Parallel()
	s := formSite{b: startBrowser(t), single: startSecured(t)}
	s.b.logIn(s.ui(""), "admin")
	s.shell("ringlog topic create pay -p 3; for p in 0 1 2; do seq 400 | ringlog produce pay -p $p; done")
	s.testSentAgain()
	s.testReset()
	s.testEditedPreview()
	s.testPlanner()
	s.testExport()
}

func (s formSite) expectOutput(line, want string) {
	s.t.Helper()
	if got := s.shell(line); got != want {
		s.t.Errorf("%s prints %q, want %q", line, got, want)
	}
}

// control is a script that finds the link or button with a text.
func control(text string) string {
	return "[...document.querySelectorAll('main button, main a')].findLast(e => e.innerText === " + quoted(text) + ")"
}

// clickRepeatedly sends a form four times: once abandoned, twice at the same time, and then by its button.
func (b *browser) clickRepeatedly(text string) {
	b.t.Helper()
	b.navigate(`const button = ` + control(text) + `;
		const send = signal => fetch(button.form.action, {method: 'POST', body: new URLSearchParams(new FormData(button.form)), signal});
		send(AbortSignal.timeout(5)).catch(() => {}).then(() => Promise.all([send(), send()])).then(() => button.click())`)
	b.expect("The form was sent again")
}

func (s formSite) testSentAgain() {
	b := s.b
	b.open(s.ui("create-topic?topic=once&partitions=1"))
	b.clickRepeatedly("Create topic")
	b.expect("The topic was created")
	for range 2 { // a new form with the same values is another change
		b.open(s.ui("produce?topic=once"))
		b.fill("value", "paid")
		b.clickRepeatedly("Produce")
	}
	s.expectOutput("ringlog consume once --until end 2>/dev/null", "paid\npaid\n")

	b.open(s.ui("produce?topic=once"))
	if b.value(control("Produce")+".dispatchEvent(new MouseEvent('click', {bubbles: true, cancelable: true, detail: 2}))") != "false" {
		s.t.Error("the second click of a double click submits the form")
	}
	b.open(s.ui("alter-topic?topic=once&partitions=2"))
	b.clickRepeatedly("Alter topic")
	b.expect("The topic was changed")

	b.open(s.ui("delete-topic?topic=once"))
	b.fill("confirm", "once", "submission", b.value("document.querySelector('main [name=submission]').value.replace(/-.*/, '-1')"))
	b.tolerated = "status of 409"
	b.click("Delete topic")
	b.expect("after a restart, so it was not applied")
	b.fill("confirm", "once")
	b.tolerated = ""
	b.clickRepeatedly("Delete topic")
	b.expect("The topic was deleted")
}

func (s formSite) testReset() {
	b := s.b
	const committed = "ringlog group export stuck"
	s.shell(`printf 'pay,0,300\npay,1,42\npay,2,20\n' | ringlog group reset stuck --from-file /dev/stdin --execute`)
	for _, c := range []struct{ topic, field, value, preview, want string }{
		{"pay:1", "to", "+1", "0 records are read again and 1 skipped, in 1 partition", "pay,0,300\npay,1,43\npay,2,20\n"},
		{"pay:1", "to", "45", "0 records are read again and 2 skipped, in 1 partition", "pay,0,300\npay,1,45\npay,2,20\n"},
		{"pay:0, 2 pay:1", "shift", "-5", "15 records are read again and 0 skipped, in 3 partitions", "pay,0,295\npay,1,40\npay,2,15\n"},
	} {
		b.open(s.ui("reset-offsets?group=stuck"))
		b.fill("topic", c.topic, c.field, c.value)
		b.click("Preview")
		b.expect(c.preview)
		b.sound()
		b.clickRepeatedly("Commit these offsets")
		s.expectOutput(committed, c.want)
	}

	b.open(s.ui("reset-offsets?group=stuck&topic=pay:1&to=40"))
	b.expect("0 records are read again")
	s.shell("ringlog group reset stuck --topic pay:1 --to +89 --execute")
	b.tolerated = "status of 409"
	b.click("Commit these offsets")
	b.expect("have moved since the preview")
	s.expectOutput(committed, "pay,0,295\npay,1,129\npay,2,15\n")
	b.click("Preview")
	b.expect("89 records are read again")

	b.tolerated = "status of 400"
	b.visit(s.ui("reset-offsets?group=stuck&topic=pay:x&to=1"), "is not a partition number")
	b.visit(s.ui("reset-offsets?group=stuck&to=1&shift=1"), "either a position or a shift")
	b.tolerated = ""
}

func (s formSite) testEditedPreview() {
	b := s.b
	for _, c := range []struct{ page, button, field, value string }{
		{"rebalance?throttle=1MiB", "Run this plan", "throttle", "1MiB"},
		{"reset-offsets?group=stuck&to=end", "Commit these offsets", "to", "end"},
	} {
		b.visit(s.ui(c.page), c.button, "ringlog ")
		b.fill(c.field, "5")
		b.await(control(c.button) + ".disabled && " + showing([]string{"The fields were edited"}) + " && !document.querySelector('main').innerText.includes('ringlog ')")
		b.fill(c.field, c.value)
		b.await("!" + control(c.button) + ".disabled && !" + showing([]string{"The fields were edited"}))
	}
}

func (s formSite) testPlanner() {
	b := s.b
	awaitSlowly(s.t, "observed traffic", func() error {
		s.shell("seq 1000 | ringlog produce pay -p 0")
		b.open(s.ui("planner"))
		if b.value(showing([]string{"Prefilled"})) != "true" {
			return errors.New("the cluster is idle")
		}
		return nil
	})
	b.fill("peak", "1000", "tiered", "true", "full_duplex", "false")
	command := b.command("--full-duplex=false")
	for _, field := range []string{"rate", "record_bytes", "replicas", "groups", "retention"} {
		flag, value := "--"+strings.ReplaceAll(field, "_", "-"), b.value("document.querySelector('[name="+field+"]').value")
		if !strings.Contains(strings.ReplaceAll(command, "'", ""), flag+" "+value) {
			s.t.Errorf("%s lacks %s %s", command, flag, value)
		}
	}
	var printed struct {
		Plans []struct{ Brokers json.Number }
	}
	must(s.t, json.Unmarshal([]byte(s.shell(command+" --json")), &printed))
	var brokers []string
	for _, plan := range printed.Plans {
		brokers = append(brokers, plan.Brokers.String())
	}
	b.await("[...document.querySelectorAll('.big')].map(e => parseInt(e.innerText)).join() === " + quoted(strings.Join(brokers, ",")))
	b.sound()
}

func (s formSite) testExport() {
	b := s.b
	b.open(s.ui("records?topic=pay&q=1"))
	b.fill("q", "399", "partition", "1")
	b.value("fetch(" + control("Export JSON lines") + ".href).then(response => response.text()).then(text => window.exported = text)")
	b.await(`window.exported?.trim().split('\n').length === 1 && exported.includes('"399"')`)
	b.click("Live tail")
	b.await("location.search.includes('q=399') && location.search.includes('tail=true')")

	b.tolerated = "status of 40"
	s.shell(`printf '\000\000\000\000\007x\n' | ringlog produce pay -p 2`)
	b.open(s.ui("records?topic=pay&partition=2&filter=value.total>1"))
	b.click("Export CSV")
	b.expect("The download failed", "could not be examined", "Export CSV")
	b.await("location.pathname === '/ui/records' && document.querySelector('[name=filter]').value === 'value.total>1'")
	b.sound()
	for download, page := range map[string]string{"record-data?topic=pay&partition=0&offset=0&part=key": "Partition 0, offset 0", "export-salvage?id=none": "Maintenance"} {
		b.open("/v1/console/" + download)
		b.expect("The download failed", page)
	}

	b.open(s.ui("records?topic=pay"))
	b.do("Network.clearBrowserCookies", object{})
	b.click("Export CSV")
	b.await("location.pathname === '/ui/login' && location.search.includes('records')")
}
