package consoletest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestDeadJobsHaveOneAnswer compares what the pages say about the dead jobs of a queue.
func TestDeadJobsHaveOneAnswer(t *testing.T) {
	t.Parallel()
	s, b := startSite(t, "ringlog.lag.interval.ms=200", "log.retention.check.interval.ms=200"), startBrowser(t)
	b.tolerated = "status of 409"
	b.open(s.ui("queues")) // a page that reads logs does not open from elsewhere
	step := func(name string, run func(*browser)) {
		t.Run(name, func(t *testing.T) {
			s.t, b.t = t, t
			run(b)
		})
	}
	step("retention", s.testDeadJobsAfterRetention)
	step("source records", s.testSourceRecords)
	step("many jobs", s.testManyDeadJobs)
	step("partial re-drive", s.testPartialRedrive)
	step("deleted dead-letter topic", s.testDeletedLetterTopic)
	step("record states", s.testRecordStates)
}

// addDeadJobs creates a topic and a queue of one name, and rejects the jobs key-N:value-N. Its letters get no copy.
func (s *site) addDeadJobs(name string, jobs int, letters bool) {
	s.t.Helper()
	s.create(name, 1, nil)
	if letters {
		s.create("dlq."+name, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")})
		s.command(fmt.Sprintf("ringlog config set group %s errors.deadletterqueue.topic.name=dlq.%[1]s", name))
		s.create(name+".applied", 1, nil) // follows the setting on every node
	}
	var records []*kgo.Record
	for i := range jobs {
		records = append(records, &kgo.Record{Topic: name, Key: fmt.Appendf(nil, "key-%d", i), Value: fmt.Appendf(nil, "value-%d;%s", i, markup)})
	}
	s.produce(records...)
	s.command(fmt.Sprintf("ringlog consume %s --queue %[1]s --ack reject --until end", name))
}

// expectRows waits until the jobs or the letters of a page are those of some offsets.
func (b *browser) expectRows(address, list, offsets string) {
	b.t.Helper()
	awaitSlowly(b.t, list+" "+offsets, func() error {
		if address != "" {
			b.open(address)
		}
		if got := b.value("[...document.querySelectorAll('#" + list + " [name=source]')].map(e => e.value.split(':')[2]).sort((a, b) => a - b).join()"); got != offsets {
			return fmt.Errorf("got %s in %s", got, b.value("document.body.innerText"))
		}
		return nil
	})
}

func (s *site) testDeadJobsAfterRetention(b *browser) {
	s.addDeadJobs("expiring", 10, false)
	b.visit(s.ui("queue?group=expiring"), "Dead\n10\n")
	s.command("ringlog topic alter expiring --set retention.ms=1000 --set segment.ms=1000 --yes")
	b.visit(s.ui("queue?group=expiring"), "Dead\n0\n", "Retention, a trim or compaction removed 10 dead jobs")
	b.sound()
	b.click("Dead jobs")
	b.expect("No dead jobs", "Retention, a trim or compaction removed 10 dead jobs")
	b.visit(s.ui("queues?q=expiring"), "expiring\t0\t0\t0\t0\t–\t0\t0")
}

func (s *site) testSourceRecords(b *browser) {
	s.addDeadJobs("shown", 70, true)
	page := s.ui("redrive?group=shown")
	b.expectRows(page+"&value=value-3%3B", "letters", "3") // it is not among the newest 50
	b.expectRows("", "jobs", "3")
	b.sound()
	for _, list := range []string{"#jobs", "#letters"} {
		row := b.value("document.querySelector('" + list + " tbody tr').innerText")
		for _, want := range []string{"key-3", "value-3;" + markup, time.Now().UTC().Format("2006-")} {
			if !strings.Contains(row, want) || strings.Contains(row, "null") {
				s.t.Errorf("%s: want %q in %q", list, want, row)
			}
		}
	}
	b.click("Source")
	b.expect("offset 3", "value-3;")
	b.visit(page+"&value=absent", "No dead job matches", "No dead letter matches")
	b.visit(page, "value-0;", "value-69;")

	// The jobs of another topic of that name are not the letters' sources.
	s.command("ringlog topic delete shown")
	s.create("shown", 1, nil)
	s.command("seq -f 'unrelated-%g' 70 | ringlog produce shown")
	b.visit(page, "no copy", "source expired")
	if b.value(showing([]string{"unrelated"})) == "true" {
		s.t.Errorf("the page shows %s", b.value("document.body.innerText"))
	}
}

func (s *site) testManyDeadJobs(b *browser) {
	s.addDeadJobs("many", 5000, false)
	s.command("ringlog queue redrive many --source many:0:1,many:0:4998 --execute")
	page := s.ui("redrive?group=many")
	b.expectRows(page+"&value=value-499", "jobs", "499,4990,4991,4992,4993,4994,4995,4996,4997,4999")
	b.visit(page, "value-0;", "value-100;")
	b.await("document.querySelectorAll('#jobs tbody tr').length === 100 && !" + showing([]string{"value-1;"}))
	b.click("More")
	b.expect("value-101;", "value-200;")
}

func (s *site) testPartialRedrive(b *browser) {
	s.addDeadJobs("partial", 9, true)
	b.expectRows(s.ui("redrive?group=partial&value=value-"), "letters", "0,1,2,3,4,5,6,7,8")
	s.command("ringlog queue redrive partial --source partial:0:1 --execute")
	b.value("[...document.querySelectorAll('#jobs [name=source]')].slice(0, 3).forEach(e => e.click())")
	b.click("Re-drive selected")
	b.expect("Re-driven: partial:0:0, partial:0:2. Not dead: partial:0:1")
	b.expectRows("", "jobs", "3,4,5,6,7,8")
	b.sound()
	if message := b.value("document.querySelector('[role=alert]').innerText"); strings.Contains(message, "--") {
		s.t.Errorf("the message names a flag: %s", message)
	}
	if filter := b.value("document.querySelector('[name=value]').value"); filter != "value-" {
		s.t.Errorf("the filter is %q", filter)
	}
	b.value("document.querySelector('#jobs .select-all').click()")
	b.click("Re-drive selected")
	b.expect("available to the queue again", "Dead\n0\n")

	// The position of a re-drive is no consumer that falls behind. A later group shows that the lag was sampled again.
	s.commit("partial.redrive", "dlq.partial", 0)
	s.commit("witness", "dlq.partial", 0)
	b.visit(s.ui("groups?topic=dlq.partial"), "witness")
	for _, page := range []string{"groups", "overview", "topic?topic=dlq.partial"} {
		b.open(s.ui(page))
		if row := b.value("[...document.querySelectorAll('tr')].find(e => e.innerText.includes('partial.redrive'))?.innerText ?? ''"); strings.Contains(row, "9") || strings.Contains(row, "never") {
			s.t.Errorf("%s shows %s", page, row)
		}
	}
}

func (s *site) testDeletedLetterTopic(b *browser) {
	const warning = `dlq.orphaned is the dead-letter topic of queue "orphaned"`
	s.addDeadJobs("orphaned", 5, true)
	b.visit(s.ui("delete-topic?topic=dlq.orphaned"), warning)
	b.open(s.ui("delete-topic"))
	b.fill("topic", "dlq.orphaned", "confirm", "dlq.orphaned")
	b.click("Delete topic")
	b.expect(warning, "othing was deleted")
	s.command("ringlog topic describe dlq.orphaned")
	b.fill("confirm", "dlq.orphaned")
	b.click("Delete topic")
	b.expect("The topic was deleted")

	b.visit(s.ui("queue?group=orphaned"), "Dead\n5\n")
	b.click("Dead jobs")
	b.expect("dlq.orphaned does not exist", "value-4;")
	b.expectRows("", "jobs", "0,1,2,3,4")
	b.value("document.querySelector('#jobs .select-all').click()")
	b.click("Re-drive selected")
	b.expect("available to the queue again", "Dead\n0\n")
}

// testRecordStates has a job that is done after one that is unfinished, and one that is dead before it.
func (s *site) testRecordStates(b *browser) {
	s.addDeadJobs("states", 1, false)
	s.command(`ringlog config set group states ringlog.share.retry.backoff.ms=3600000; seq 200 | ringlog produce states
		ringlog consume states --queue states --ack release --count 1
		ringlog consume states --queue states --count 199
		seq 3 | ringlog produce states`)
	for offset, state := range map[int]string{0: "dead", 1: "backed off", 144: "done", 203: "waiting behind 2 jobs"} {
		b.visit(s.ui(fmt.Sprint("record?topic=states&offset=", offset)), "Consumed\n\nstates\n"+state)
		b.sound()
	}
}
