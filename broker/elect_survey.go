package broker

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/meta"
	"ringlog/replication"
)

// A survey without a result is repeated after a pause that doubles, or as soon as the metadata changes.
const surveyPauseMin, surveyPauseMax = 10 * time.Millisecond, time.Second

// runElector drives a replication.Elector until the broker closes.
func (b *Broker) runElector() {
	session := time.Duration(node.ConfigInteger(b.options.Defaults, "broker.session.timeout.ms")) * time.Millisecond
	elector, began := replication.NewElector(b.options.NodeID, session, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))), time.Now()
	for pause := surveyPauseMin; b.closing.Err() == nil; {
		image := b.Image()
		changed := func(now *meta.Image) bool { return now.Index != image.Index }
		asked := time.Since(began)
		items, brokers := elector.Plan(asked, image)
		if len(items) == 0 {
			_ = b.node.Await(b.closing, changed)
			continue
		}
		if command := elector.Decide(asked, image, items, host{b}.SurveyLogs(items, brokers)); len(command.Verdicts) > 0 {
			b.applySurvey(image, command)
		}
		b.electUncleanIfEnabled(elector.Blocked())
		if b.node.AwaitFor(b.closing, pause, changed) {
			pause = surveyPauseMin
		} else {
			pause = min(2*pause, surveyPauseMax)
		}
	}
}

// electUncleanIfEnabled applies unclean.leader.election.enable to partitions whose compared election is blocked.
func (b *Broker) electUncleanIfEnabled(blocked []replication.SurveyItem) {
	image := b.Image()
	var names []PartitionName
	for _, item := range blocked {
		topic, exists := image.TopicByID(item.Topic)
		if exists && topic.Partitions[item.Partition].LeaderEpoch == item.LeaderEpoch && b.Defaults().Topic(topic).UncleanLeaderElection {
			names = append(names, PartitionName{topic.Name, item.Partition})
		}
	}
	if len(names) > 0 {
		b.electUnclean(b.closing, names)
	}
}

// SurveyLogs returns the summaries of the brokers that respond.
func (h host) SurveyLogs(items []replication.SurveyItem, brokers []int32) []replication.LogSummary {
	responses, _ := h.calls.logSurvey.CallEach(h.closing, brokers, items)
	return slices.Concat(slices.Collect(maps.Values(responses))...)
}

func (b *Broker) serveLogSurvey(_ context.Context, items []replication.SurveyItem) (summaries []replication.LogSummary, err error) {
	if service := b.replication.Load(); service != nil {
		service.Each(func(n *replication.Node) { summaries = append(summaries, n.Survey(items)...) })
	}
	return summaries, nil
}

// applySurvey proposes the verdicts and logs what they reveal. One that fails is decided again.
func (b *Broker) applySurvey(image *meta.Image, command meta.ApplySurvey) {
	applied, err := b.node.ProposeChangeWithin(b.closing, node.ProposalTimeout, command.At(image))
	if err != nil {
		return
	}
	elected, incomplete := 0, 0
	for i, v := range command.Verdicts {
		switch topic, _ := image.TopicByID(v.Topic); {
		case applied.Errors[i] != nil:
		case v.Op == meta.VerdictWithdraw:
			b.log.Warn("a follower has records that the leader lacks; electing again", "topic", topic.Name, "partition", v.Partition, "broker", v.Broker)
		case v.Op == meta.VerdictElect:
			if elected++; len(v.Uncompared)+len(v.Reviews) > 0 {
				incomplete++
			}
			fallthrough
		case v.Op == meta.VerdictExclude:
			for _, broker := range v.Stale {
				b.log.Warn("a replica lacks committed records and is not elected; its disk may have been restored", "topic", topic.Name, "partition", v.Partition, "broker", broker)
			}
		}
	}
	if elected > 0 {
		b.log.Info("leaders elected after comparing logs", "partitions", elected, "with_absent_replicas", incomplete)
	}
}
