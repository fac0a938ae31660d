package queuetest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/group/share"
)

// redriveInConsole submits the console's form.
func (s site) redriveInConsole(q *queue, parameters string, status int, parts ...string) {
	q.Helper()
	form, err := url.ParseQuery(strings.ReplaceAll("group=NAME&"+parameters, "NAME", q.name))
	check(q, err)
	response, err := http.PostForm("http://"+s.AdminAddress+"/v1/console/redrive", form)
	check(q, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	check(q, err)
	if wantText(q, string(text), parts...); response.StatusCode != status {
		q.Errorf("%s: %s %s, want %d", parameters, response.Status, text, status)
	}
}

func (s site) testRedriveInConsole(t *testing.T) {
	q := s.newQueue(t, "console", 1)
	q.produce("a", "b", "c", "d")
	s.rejectAll(q)
	letters := strings.Fields(q.run("consume dlq.NAME --until end")) // in the order of rejection
	source := func(letter int) string { return "source=NAME:0:" + string('0'+letters[letter][0]-'a') }

	s.redriveInConsole(q, source(2)+"&letter=dlq.NAME:0:2", http.StatusOK)
	s.redriveInConsole(q, source(0), http.StatusOK)
	q.wantLines(drain, min(letters[0], letters[2]), max(letters[0], letters[2]))
	s.redriveInConsole(q, source(2), http.StatusConflict, "0 re-driven", "1 already re-driven")

	wantText(t, q.run("queue redrive NAME"), "dlq.console 2 0 0 2 0")
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.console 2 0 0 2 0")
	q.wantLines(drain, min(letters[1], letters[3]), max(letters[1], letters[3]))

	s.redriveInConsole(q, source(1), http.StatusConflict, "1 already re-driven")
	s.redriveInConsole(q, source(1)+"&letter=dlq.NAME:0:1&again=true", http.StatusOK)
	q.wantLines(drain, letters[1])
}

func (s site) testRedriveSeveralPartitions(t *testing.T) {
	q := s.newQueue(t, "spread", 3)
	q.run("topic alter dlq.NAME --partitions 2 --yes")
	for partition, value := range []string{"a", "b", "c"} {
		check(t, connect(t, s.Address, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), &kgo.Record{Topic: q.name, Partition: int32(partition), Value: []byte(value)}).FirstErr())
	}
	stop := work(q, s.dial(q, client.Config{}), client.WorkerConfig{}, func(context.Context, client.Job) error { return client.Reject(errors.New("broken")) })
	q.awaitDrained(3)
	stop()
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.spread 3 0 0 0 0")
	q.wantLines(drain, "a", "b", "c")
}

func (s site) testRedriveWithoutQueueState(t *testing.T) {
	q := s.newQueue(t, "stateless", 1)
	q.produce("a")
	s.rejectAll(q)
	q.run("topic trim NAME --to end --yes")
	q.run("group delete NAME")
	q.run("queue reset NAME --topic dlq.NAME --to end --execute") // the queue now reads another topic
	wantText(t, q.run("queue redrive NAME --dead-letter-topic dlq.NAME --to NAME --execute --yes"), "dlq.stateless 0 1 0 0 0")
}

// testRedriveAfterLostLetters puts new letters at the offsets of earlier ones, under the position from before.
func (s site) testRedriveAfterLostLetters(t *testing.T) {
	q := s.newQueue(t, "regrown", 1)
	admin := kadm.NewClient(q.kafka)
	regrow := func(value string) {
		position, err := admin.FetchOffsets(t.Context(), "regrown.redrive")
		check(t, err)
		q.run("topic delete dlq.NAME --yes")
		q.run("topic create dlq.NAME --partitions 1 --config errors.deadletterqueue.group.enable=true")
		q.produce(value)
		s.rejectAll(q)
		check(t, admin.CommitAllOffsets(t.Context(), "regrown.redrive", position.Offsets()))
	}
	q.produce("a")
	s.rejectAll(q)
	q.run("queue redrive NAME --execute")
	q.wantLines(drain, "a")
	regrow("b")
	q.wantFailure("queue redrive NAME --execute", 5, "has lost the letters", "--from")
	wantText(t, q.run("queue redrive NAME --from start --execute"), "dlq.regrown 1 0 0 0 0")
	q.wantLines(drain, "b")
	regrow("c")
	s.redriveInConsole(q, "source=NAME:0:2", http.StatusOK) // the list needs no position
	q.wantLines(drain, "c")
}

// testRedriveOfReplacedSource adds the letter of a record that was at the offset before the log lost its end.
func (s site) testRedriveOfReplacedSource(t *testing.T) {
	q := s.newQueue(t, "replaced", 1)
	q.produce("new")
	s.rejectAll(q)
	letter := &kgo.Record{Topic: "dlq.replaced", Value: []byte("lost")}
	for _, h := range [][2]string{{share.HeaderTopic, q.name}, {share.HeaderPartition, "0"}, {share.HeaderOffset, "0"}, {share.HeaderGroup, q.name}, {share.HeaderChecksum, "7"}, {share.HeaderCopied, "true"}} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	check(t, q.kafka.ProduceSync(t.Context(), letter).FirstErr())
	s.redriveInConsole(q, "source=NAME:0:0", http.StatusOK)
	q.wantFailure("queue redrive NAME --execute", 4, "no longer in the log")
	wantText(t, q.run("queue redrive NAME --to NAME --execute --yes"), "dlq.replaced 0 1 0 0 0")
	q.wantLines(drain, "lost", "new")
}

// testRedriveWithoutIdentities has a position and letters as release 6d14751 writes them.
func (s site) testRedriveWithoutIdentities(t *testing.T) {
	q := s.newQueue(t, "legacy", 1)
	q.produce("a", "b", "c")
	s.rejectAll(q)
	q.run("queue redrive NAME --execute")
	q.wantLines(drain, "a", "b", "c")
	addLetter := func(offset, value string, at time.Time) {
		letter := &kgo.Record{Topic: "dlq.legacy", Value: []byte(value), Timestamp: at}
		for _, h := range [][2]string{{share.HeaderTopic, q.name}, {share.HeaderPartition, "0"}, {share.HeaderOffset, offset}, {share.HeaderGroup, q.name}, {share.HeaderCopied, strconv.FormatBool(value != "")}} {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
		}
		check(t, q.kafka.ProduceSync(t.Context(), letter).FirstErr())
	}
	addLetter("0", "a", time.Time{})
	addLetter("1", "lost", time.Time{})
	addLetter("2", "", time.Now().Add(time.Hour)) // newer than the commit below
	var position kadm.Offsets
	position.AddOffset("dlq.legacy", 0, 6, -1)
	check(t, kadm.NewClient(q.kafka).CommitAllOffsets(t.Context(), "legacy.redrive", position))
	q.wantFailure("queue redrive NAME --execute", 5, "has lost the letters", "--from")
	s.redriveInConsole(q, "source=NAME:0:1&letter=dlq.NAME:0:4&again=true", http.StatusConflict, "0 re-driven", "1 removed")
	wantText(t, q.run("queue redrive NAME --from 3 --to NAME --execute --json"), `"redriven": 2`, `"republished": 1`, `"unverified": 1`)
	q.wantLines(drain, "a", "c", "lost")
}
