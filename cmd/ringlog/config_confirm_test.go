package main

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/server/servertest"
)

// settingsSite runs commands against a cluster, as a script or on a terminal.
type settingsSite struct {
	*servertest.Cluster
	t *testing.T
	script
}

func newSettingsSite(t *testing.T, options servertest.Options) settingsSite {
	cluster := servertest.Start(t, options)
	return settingsSite{cluster, t, script{variables: map[string]string{"RINGLOG_BROKERS": cluster.KafkaAddrs()[0]}}}
}

func (s settingsSite) do(line string) string {
	s.t.Helper()
	return succeed(s.t, s.script, "", strings.Fields(line)...)
}

// fill creates a topic with 100 records whose timestamps are off by skew.
func (s settingsSite) fill(topic, flags string, skew time.Duration) {
	s.t.Helper()
	s.do("topic create " + topic + " " + flags)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.KafkaAddrs()...), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		s.t.Fatal(err)
	}
	defer client.Close()
	var records []*kgo.Record
	for i := range 100 {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: make([]byte, 100), Timestamp: time.Now().Add(skew)})
	}
	if err := client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

// decline runs a command on a terminal and answers no. Without want, the command must succeed without asking.
func (s settingsSite) decline(line string, want ...string) {
	s.t.Helper()
	s.interactive = true
	_, question, code := s.execute(s.t, strings.NewReader("n\n"), strings.Fields(line)...)
	asks := len(want) > 0
	if strings.Contains(question, "Continue?") != asks || (code != exitOK) != asks {
		s.t.Errorf("%s: exit code %d, want a question: %t\n%s", line, code, asks, question)
	}
	requireAll(s.t, question, want...)
	if asks { // without a terminal, an answer on standard input is not enough
		s.interactive = false
		_, question, code = s.execute(s.t, strings.NewReader("y\n"), strings.Fields(line)...)
		if code != exitUsage {
			s.t.Errorf("%s: exit code %d without a terminal", line, code)
		}
		requireAll(s.t, question, append(want, "--yes")...)
	}
}

func TestTopicSettingsThatDeleteRecordsAsk(t *testing.T) {
	t.Parallel()
	s := newSettingsSite(t, servertest.Options{Settings: map[string]string{"log.retention.minutes": "0", "log.retention.check.interval.ms": "3600000"}})
	const week = "--set retention.ms=7d"
	s.fill("orders", week+" --partitions 3", 0)
	s.fill("ahead", week, 50*time.Minute)
	s.fill("backfill", week, -48*time.Hour)
	s.fill("table", "--set cleanup.policy=compact", 0)
	s.do("topic create empty " + week)
	before := s.do("config list topic orders")

	s.decline("topic alter orders --set retention.ms=7ms", "Topic orders has 100 records past a retention of 7ms.", "up to 100 records")
	s.decline("config set topic orders retention.ms=7ms", "up to 100 records")
	s.decline("topic alter orders ahead empty --set retention.ms=7ms", "Topic ahead has 100", "up to 200 records")
	s.decline("topic alter orders --unset retention.ms", "100 records past a retention of 0s")
	s.decline("topic alter orders --set retention.bytes=7B", "100 records past a retention of 7 bytes")
	s.decline("topic alter orders --set cleanup.policy=compact", "100 records that compaction may remove")
	s.decline("topic alter orders --append cleanup.policy=compact", "100 records that compaction may remove")
	s.decline("topic alter table --set cleanup.policy=delete", "100 records past a retention of 0s")
	s.decline("topic alter table --set delete.retention.ms=7ms", "that compaction may remove")
	s.decline("topic alter backfill --set retention.ms=1d --set ringlog.retention.timestamp=record", "100 records past a retention of 1d")
	s.decline("topic alter orders --set retention.ms=7ms --dry-run")
	if after := s.do("config list topic orders"); after != before {
		t.Errorf("declining changed the settings:\n%s", after)
	}

	s.decline("topic alter orders backfill --set retention.ms=1d")
	s.decline("topic alter orders --set retention.bytes=1GiB")
	s.decline("topic alter orders --set retention.ms=-1")
	s.decline("topic alter table --set retention.ms=7ms")
	s.decline("topic alter empty --set retention.ms=7ms")

	s.decline("topic alter ahead --set retention.ms=7ms --yes")
	s.decline("config set topic backfill retention.ms=7ms --yes")
	s.do("topic alter orders --set retention.ms=7ms --yes")
	for _, topic := range []string{"ahead", "backfill", "orders"} {
		requireAll(t, s.do("config get topic "+topic+" retention.ms"), "retention.ms=7\n")
	}
}

func TestBrokerSettingsThatDeleteRecordsAsk(t *testing.T) {
	t.Parallel()
	s := newSettingsSite(t, servertest.Options{Nodes: 2, Settings: map[string]string{"log.retention.check.interval.ms": "3600000"}})
	s.fill("orders", "", 0)
	s.fill("audit", "--set retention.ms=-1", 0)
	// applied waits until a broker has a change that another may have handled.
	applied := func(broker, value string) {
		for !strings.Contains(s.do("config get broker "+broker+" log.retention.ms"), value) {
		}
	}
	s.decline("config set broker all log.retention.ms=7ms", "Topic orders has 100", "up to 100 records")
	s.decline("config set broker all log.cleanup.policy=compact", "up to 200 records")
	s.decline("config set broker all log.retention.ms=1d")
	applied("2", "=86400000")

	s.decline("config set broker 1 log.retention.ms=7ms") // the other broker still keeps the records
	applied("1", "=7\n")
	s.decline("config set broker 2 log.retention.ms=7ms", "up to 100 records")

	s.decline("config set broker 2 log.retention.ms=2d")
	applied("2", "=172800000")
	s.decline("config set broker all log.retention.ms=8ms")
	applied("2", "=8\n")
	s.decline("config set broker 2 --unset log.retention.ms", "100 records past a retention of 8ms")
}

func TestConsoleAsksBeforeSettingsDeleteRecords(t *testing.T) {
	t.Parallel()
	s := newSettingsSite(t, servertest.Options{Settings: map[string]string{"admin-addr": "127.0.0.1:0", "log.retention.minutes": "0", "log.retention.check.interval.ms": "3600000"}})
	s.do("config set broker all log.retention.ms=7d")
	s.fill("orders", "", 0)
	post := func(path, form string, want int) string {
		t.Helper()
		response, err := http.Post(fmt.Sprint("http://", s.Server(1).AdminAddr(), path), "application/x-www-form-urlencoded", strings.NewReader(form))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != want {
			t.Fatalf("%s %s: status %d, want %d (%v)\n%s", path, form, response.StatusCode, want, err, body)
		}
		return string(body)
	}
	// asked returns the parameter that the form's checkbox would add.
	asked := func(page, form string) string {
		t.Helper()
		body := post("/ui/"+page, form, http.StatusConflict)
		checkbox := regexp.MustCompile(`name="accept_deletion" value="([^"]+)"`).FindStringSubmatch(body)
		if checkbox == nil || !strings.Contains(body, "up to 100 records") {
			t.Fatalf("%s %s: the form lacks the count or the checkbox:\n%s", page, form, body)
		}
		return "&accept_deletion=" + url.QueryEscape(html.UnescapeString(checkbox[1]))
	}
	asked("set-broker-config", "broker=all&name=log.retention.ms&value=7ms")
	asked("reset-broker-config", "broker=all&name=log.retention.ms")
	accept := asked("alter-topic", "topic=orders&config=retention.ms=7ms")
	asked("alter-topic", "topic=orders&config=retention.ms=8ms"+accept)
	requireAll(t, s.do("config get topic orders retention.ms"), "retention.ms=604800000\n")

	post("/ui/alter-topic", "topic=orders&config=retention.ms=1d", http.StatusOK)
	post("/ui/alter-topic", "topic=orders&config=retention.ms=7ms"+accept, http.StatusOK)
	requireAll(t, s.do("config get topic orders retention.ms"), "retention.ms=7\n")
	s.fill("scripted", "", 0)
	requireAll(t, post("/v1/console/alter-topic", "topic=scripted&config=retention.ms=7ms", http.StatusConflict), "up to 100 records", "accept_deletion=true")
	post("/v1/console/set-broker-config", "broker=all&name=log.retention.ms&value=7ms", http.StatusConflict)
	post("/v1/console/reset-broker-config", "broker=all&name=log.retention.ms", http.StatusConflict)
	requireAll(t, s.do("config get topic scripted retention.ms"), "retention.ms=604800000\n")
	post("/v1/console/alter-topic", "topic=scripted&config=retention.ms=7ms&accept_deletion=true", http.StatusOK)
}
