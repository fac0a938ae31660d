package main

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/lag"
	"ringlog/test/kit/ringlogtest"
)

// Partition 0 drains while partition 1, which has no commit, grows. The command sees that in its own samples, or takes it
// from the broker's history.
func TestLagGivesTheVerdictOnPartitionsWithoutACommit(t *testing.T) {
	began, open := time.Now(), lag.Place{Group: "fraud", Topic: "payments", Partition: 1}
	var samples []lagSample
	for step := range int64(7) {
		at := began.Add(time.Duration(step) * 10 * time.Second)
		samples = append(samples, lagSample{
			{Group: "fraud", Topic: "payments"}: {observation: lag.Observation{At: at, Committed: 30 * step, CommittedAt: at, End: 2187}},
			open:                                {observation: lag.Observation{At: at, Committed: lag.None, End: 18_793 + 100*step}},
		})
	}
	long := lagReports(samples...)
	history := watchedGroups{byID: map[string]*lag.GroupStanding{"fraud": {}}, byPlace: map[lag.Place]*lag.Standing{open: &long[1].Standing}}
	const warning = "Warning: group fraud is behind, and has no commit for up to 19393 record(s)"
	for _, c := range []struct {
		reports []lagReport
		watched watchedGroups
		want    string
	}{{long, watchedGroups{}, warning}, {samples[6].reports(), history, warning}, {samples[6].reports(), watchedGroups{}, "Note: group fraud has no commit for up to 19393 record(s)"}} {
		var screen strings.Builder
		app := &application{environment: environment{output: &screen, errorOutput: &screen}}
		if err := app.reportLag(&lagSampler{}, c.reports, &c.watched, false); err != nil || !strings.Contains(screen.String(), c.want) {
			t.Errorf("want %q: %v\n%s", c.want, err, &screen)
		}
	}
}

// requestCounter counts a client's requests by key.
type requestCounter [kmsg.MaxKey + 1]atomic.Int32

func (c *requestCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	c[key].Add(1)
}

func TestGroupDescribeReadsNoRecordsOfALargeGroup(t *testing.T) {
	const partitions, records = briefRowsMax + 1, lag.MarkersMax + 1
	broker, ctx, requests := ringlogtest.Start(t, ringlogtest.Options{}), t.Context(), new(requestCounter)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithHooks(requests))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin, offsets := kadm.NewClient(client), kadm.Offsets{}
	if _, err := admin.CreateTopic(ctx, partitions, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	var backlog []*kgo.Record
	for i := range int32(partitions * records) {
		backlog = append(backlog, &kgo.Record{Topic: "orders", Partition: i % partitions})
		offsets.AddOffset("orders", i%partitions, 0, -1)
	}
	if err := errors.Join(client.ProduceSync(ctx, backlog...).FirstErr(), admin.CommitAllOffsets(ctx, "billing", offsets)); err != nil {
		t.Fatal(err)
	}
	reports, err := new(application).describeGroups(ctx, &lagSampler{client: client, admin: admin, brief: true})
	if err != nil || *reports[0].Lag != partitions*records {
		t.Fatal(reports, err)
	}
	if fetches, described := requests[kmsg.Fetch].Load(), requests[kmsg.DescribeGroups].Load(); fetches != 0 || described != 1 {
		t.Errorf("%d Fetch and %d DescribeGroups requests", fetches, described)
	}
}
