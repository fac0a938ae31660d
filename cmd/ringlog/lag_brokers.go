package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/group/lag"
)

const (
	// brokerLagRowsMin is the size from which a report uses the brokers' samples. Sampling costs two requests per row.
	brokerLagRowsMin = 2000
	// brokerLagAgeMax is how old such a sample may be.
	brokerLagAgeMax = time.Minute
)

// lagFromBrokers makes the reports of a large cluster from the samples that its brokers have taken, and samples only the
// groups that those lack. It returns false if those samples have few of the rows.
func (app *application) lagFromBrokers(ctx context.Context, sampler *lagSampler, watched *watchedGroups) (reports []lagReport, ok bool) {
	if len(watched.byPlace) < brokerLagRowsMin {
		return nil, false
	}
	listed, err := listedGroups(ctx, sampler.admin, sampler.groups)
	if err == nil {
		listed, err = sampler.withoutRedrivePositions(ctx, listed)
	}
	if err != nil {
		return nil, false
	}
	topics, err := sampler.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, false
	}
	truncated := map[string]bool{}
	if watched.leftOut > 0 { // a broker at its limit omits the topics in which a group has no commit
		for _, read := range subscribedTopics(sampler.activeMembers(ctx, listed)) {
			truncated[read.Group] = truncated[read.Group] || watched.byPlace[read] == nil && topics.Has(read.Topic)
		}
	}
	reports = make([]lagReport, 0, len(watched.byPlace))
	others := lagSampler{client: sampler.client, admin: sampler.admin}
	var oldest time.Duration
	for _, one := range listed {
		g := watched.byID[one.Group]
		if truncated[one.Group] || !isReusable(g, topics, time.Now()) {
			others.groups = append(others.groups, one.Group)
			continue
		}
		oldest = max(oldest, time.Since(g.SeenAt))
		for i := range g.Topics {
			for _, standing := range g.Topics[i].Partitions {
				reports = append(reports, lagReport{Standing: standing, SampledAt: g.SeenAt, observedAt: g.SeenAt, urgency: lag.ParseLevel(standing.Level)})
			}
		}
	}
	if len(reports) < brokerLagRowsMin {
		return nil, false
	}
	if len(others.groups) > 0 {
		sample, err := others.sample(ctx)
		if err != nil {
			return nil, false
		}
		reports = append(reports, sample.reports()...)
	}
	sortLagReports(reports)
	sampler.listed = listed
	fmt.Fprintf(app.errorOutput, "the brokers sampled these figures up to %s ago: use --interval for new ones\n", oldest.Round(time.Second))
	return reports, true
}

// isReusable reports whether a broker's sample is recent and has every partition of the group's topics. A broker leaves
// out the partitions that it cannot observe.
func isReusable(g *lag.GroupStanding, topics kadm.TopicDetails, now time.Time) bool {
	return g != nil && now.Sub(g.SeenAt) <= brokerLagAgeMax && !slices.ContainsFunc(g.Topics, func(t lag.TopicStanding) bool {
		return len(t.Partitions) != len(topics[t.Topic].Partitions)
	})
}
