package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/client"
	"ringlog/internal/admin/queueadmin"
	"ringlog/meta"
)

const ackAccept, ackRelease, ackReject = "accept", "release", "reject"

// jobVerdicts has the values of consume --ack, as each protocol sends them.
var jobVerdicts = map[string]struct {
	kafka  kgo.AckStatus
	native error
}{
	ackAccept:  {kgo.AckAccept, nil},
	ackRelease: {kgo.AckRelease, errors.New("released with ringlog consume")},
	ackReject:  {kgo.AckReject, client.Reject(errors.New("rejected with ringlog consume"))},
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
	settings := map[string]string{}
	reports, _ := c.app.describe(ctx, configTarget{kmsg.ConfigResourceTypeGroupConfig, c.queue}, nil)
	for _, r := range reports {
		settings[r.Name] = textOf(r.Value)
	}
	if topic, known := settings[meta.ShareDeadLetterTopic.Name]; known && topic == "" && c.ack == ackReject {
		fmt.Fprintf(c.app.errorOutput, "warning: queue %s has no dead-letter topic, so only queue reset brings rejected records back\n", printable(c.queue))
	}
	start := "its share.auto.offset.reset, by default after the existing records"
	if reset := settings[meta.ShareOffsetReset.Name]; reset == "earliest" {
		return
	} else if reset != "" {
		start = "share.auto.offset.reset=" + printable(reset) + ", which skips older records"
	}
	q, err := queueadmin.DescribeBacklog(ctx, cluster, c.queue)
	for _, topic := range topics {
		started := func(p queueadmin.Partition) bool { return p.Topic == topic && p.Start != nil }
		if errors.Is(err, kerr.GroupIDNotFound) || err == nil && !slices.ContainsFunc(q.Partitions, started) {
			fmt.Fprintf(c.app.errorOutput, "queue %s is new to topic %s and starts at %s, unless its position may have been lost\n", printable(c.queue), topic, start)
		}
	}
}
