package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/queueadmin"
	"ringlog/group/share"
	"ringlog/meta"
)

const ackAccept, ackRelease, ackReject = "accept", "release", "reject"

// jobVerdicts has the values of consume --ack.
var jobVerdicts = map[string]verdict{
	ackAccept:  {kind: share.Accept},
	ackRelease: {kind: share.Release, reason: "released with ringlog consume"},
	ackReject:  {kind: share.Reject, reason: "rejected with ringlog consume"},
}

func (f consumeFlags) checkAck() error {
	switch _, known := jobVerdicts[f.ack]; {
	case !known:
		return usageErrorf("--ack %q is not accept, release or reject", f.ack)
	case f.ack != ackAccept && f.queue == "":
		return usageErrorf("--ack needs --queue")
	case f.ack == ackRelease && f.count != 1:
		return usageErrorf("--ack release needs --count 1: the command would otherwise take the same record until it is out of attempts")
	case f.ack == ackReject && f.count == 0 && f.until == "":
		return usageErrorf("--ack reject needs --count or --until end")
	}
	return nil
}

// warnOfSettings says which records the queue's settings will skip or drop. A worker need not be allowed to read them.
func (c *consumeRun) warnOfSettings(ctx context.Context, cluster *kgo.Client, topics []string) {
	q, err := queueadmin.DescribeBacklog(ctx, cluster, c.queue)
	if errors.Is(err, kerr.GroupIDNotFound) {
		q, err = new(queueadmin.Queue), nil
	}
	if err != nil {
		return
	}
	if c.ack == ackReject && q.DeadLetterTopic == "" && !q.KeepsDeadJobs {
		fmt.Fprintf(c.app.errorOutput, "warning: queue %s has no dead-letter topic, so only queue reset brings rejected records back\n", printable(c.queue))
	}
	newTopics := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		return slices.ContainsFunc(q.Partitions, func(p queueadmin.Partition) bool { return p.Topic == topic && p.Start != nil })
	})
	if len(newTopics) == 0 {
		return
	}
	if start := c.skippingStart(ctx, q); start != "" {
		for _, topic := range newTopics {
			fmt.Fprintf(c.app.errorOutput, "queue %s is new to topic %s and starts at %s, unless its position may have been lost\n", printable(c.queue), topic, start)
		}
	}
}

// skippingStart describes where the queue starts in a new topic, or returns "" if that is the beginning.
func (c *consumeRun) skippingStart(ctx context.Context, q *queueadmin.Queue) string {
	ownDefaults := q.Defaults == meta.QueueDefaultsRinglog.String() || q.Defaults == meta.QueueDefaultsUndecided.String()
	reports, _ := c.app.describe(ctx, configTarget{kmsg.ConfigResourceTypeGroupConfig, c.queue}, []string{meta.ShareOffsetReset.Name})
	switch {
	case ownDefaults && (len(reports) == 0 || strings.EqualFold(reports[0].Source, kmsg.ConfigSourceDefaultConfig.String())):
		return ""
	case len(reports) == 0:
		return "its share.auto.offset.reset, by default after the existing records"
	case textOf(reports[0].Value) == "earliest":
		return ""
	}
	return "share.auto.offset.reset=" + printable(textOf(reports[0].Value)) + ", which skips older records"
}
