package txntest

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ringlog/admin/txnadmin"
)

// afterDescribe runs before the client handles a DescribeTransactions response.
type afterDescribe func()

func (f afterDescribe) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.DescribeTransactions.Int16() {
		f()
	}
}

func TestAbortFailsWhenCommitWins(t *testing.T) {
	r := start(t)
	for id, versions := range map[string]*kversion.Versions{"old": kversion.V2_4_0(), "new": kversion.Stable()} {
		producer := r.producer(id, kgo.MaxVersions(versions))
		r.begin(producer, "won")
		operator := connect(t, r.node.Kafka, kgo.WithHooks(afterDescribe(func() {
			if err := producer.EndTransaction(r.ctx, kgo.TryCommit); err != nil {
				t.Error(err)
			}
		})))
		if _, err := txnadmin.Abort(r.ctx, operator, id); err == nil || !strings.Contains(err.Error(), "already ended") {
			t.Errorf("abort of %s: %v", id, err)
		}
		r.transact(producer, "next", kgo.TryCommit)
	}
	r.expect("won", "next", "won", "next")
}

func TestGroupDescribeSkipsMarker(t *testing.T) {
	r := start(t)
	producer := r.producer("a")
	r.transact(producer, "first", kgo.TryCommit)
	r.expect("first")
	r.run("consume out --group billing --count 1")
	if got := r.run("group describe billing"); !strings.Contains(got, ", lag 0") {
		t.Errorf("want lag 0: %s", got)
	}
	r.begin(producer, "second")
	if got := r.run("group describe billing"); !strings.Contains(got, ", lag 1") {
		t.Errorf("want lag 1: %s", got)
	}
}

func (r rig) blockedSeconds() float64 {
	check(r, r.ctx.Err())
	response, err := http.Get("http://" + r.node.Admin + "/metrics")
	check(r, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	check(r, err)
	_, rest, _ := strings.Cut(string(page), "\nringlog_transactions_blocked_seconds ")
	text, _, _ := strings.Cut(rest, "\n")
	seconds, err := strconv.ParseFloat(text, 64)
	check(r, err)
	return seconds
}

func TestOpenTransactionIsReported(t *testing.T) {
	r := start(t)
	producer, began := r.producer("a"), time.Now()
	r.transact(producer, "first", kgo.TryCommit)
	r.begin(producer, "open")
	stable, err := kadm.NewClient(producer).ListCommittedOffsets(r.ctx, "out")
	if got := stable["out"][0]; err != nil || got.Offset != 2 {
		t.Errorf("last stable offset: %+v, %v, want 2", got, err)
	}
	var blocked float64
	tick := time.Tick(50 * time.Millisecond)
	for ; blocked < 0.1; <-tick {
		blocked = r.blockedSeconds()
	}
	if age := time.Since(began).Seconds(); blocked > age+1 {
		t.Errorf("blocked for %v s by a transaction at most %v s old", blocked, age)
	}
	check(t, producer.EndTransaction(r.ctx, kgo.TryCommit))
	for ; blocked != 0; <-tick {
		blocked = r.blockedSeconds()
	}
}
