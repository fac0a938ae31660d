package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/lag"
)

const (
	// brokerLagRowsMin is the size from which a report uses the brokers' samples. Sampling costs two requests per row.
	brokerLagRowsMin = 2000
	// brokerLagAgeMax is how old such a sample may be.
	brokerLagAgeMax = time.Minute
)

// lagFromBrokers makes the reports of a large cluster from the samples that its brokers have taken, and samples only the
// groups that those lack. It returns false if the cluster is small, or the brokers' samples are incomplete.
func (app *application) lagFromBrokers(ctx context.Context, sampler *lagSampler) (reports []lagReport, watched watchedGroups, ok bool) {
	watched = app.fetchWatchedGroups(ctx, sampler.admin)
	if len(watched.byPlace) < brokerLagRowsMin || len(watched.missing) > 0 || watched.leftOut > 0 {
		return nil, watched, false
	}
	listed, err := listedGroups(ctx, sampler.admin, nil)
	if err != nil {
		return nil, watched, false
	}
	topics, err := sampler.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, watched, false
	}
	others := lagSampler{client: sampler.client, admin: sampler.admin}
	var oldest time.Duration
	for _, one := range listed {
		g := watched.byID[one.Group]
		if !isReusable(g, topics, time.Now()) {
			others.groups = append(others.groups, one.Group)
			continue
		}
		oldest = max(oldest, time.Since(g.SeenAt))
		for i := range g.Topics {
			for _, standing := range g.Topics[i].Partitions {
				reports = append(reports, lagReport{Standing: standing, observedAt: g.SeenAt, urgency: lag.ParseLevel(standing.Level)})
			}
		}
	}
	if len(others.groups) > 0 {
		sample, err := others.sample(ctx)
		if err != nil {
			return nil, watched, false
		}
		histories := lagHistories{}
		histories.add(sample)
		reports = append(reports, histories.reports(sample)...)
	}
	sortLagReports(reports)
	sampler.listed = listed
	fmt.Fprintf(app.errorOutput, "the brokers sampled these figures up to %s ago: use --interval for new ones\n", oldest.Round(time.Second))
	return reports, watched, true
}

// isReusable reports whether a broker's sample is recent and has every partition of the group's topics. A broker leaves
// out the partitions that it cannot observe, and release 50a6603 does not say so.
func isReusable(g *lag.GroupStanding, topics kadm.TopicDetails, now time.Time) bool {
	return g != nil && now.Sub(g.SeenAt) <= brokerLagAgeMax && !slices.ContainsFunc(g.Topics, func(t lag.TopicStanding) bool {
		return len(t.Partitions) != len(topics[t.Topic].Partitions)
	})
}
