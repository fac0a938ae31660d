package main

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/lag"
)

// discountMarkers takes the transaction markers at a group's position out of each lag that may consist of nothing else.
// A partition that cannot be read keeps its lag in offsets.
func (app *application) discountMarkers(ctx context.Context, reports []groupReport) {
	groupOf, topics := map[*progressReport]*groupReport{}, kadm.TopicsSet{}
	for i := range reports {
		for j := range reports[i].Partitions {
			if p := &reports[i].Partitions[j]; p.Lag != nil && *p.Lag > 0 && *p.Lag <= lag.MarkersMax {
				groupOf[p] = &reports[i]
				topics.Add(p.Topic)
			}
		}
	}
	if len(groupOf) == 0 {
		return
	}
	client, err := app.connect(ctx)
	if err != nil {
		return
	}
	defer client.Close()
	metadata, err := kadm.NewClient(client).Metadata(ctx, topics.Topics()...)
	if err != nil {
		return
	}
	var fetching sync.WaitGroup
	var mu sync.Mutex // guards the groups' totals
	room := make(chan struct{}, lagFetchesMax)
	for p, group := range groupOf {
		room <- struct{}{}
		fetching.Go(func() {
			defer func() { <-room }()
			topic := metadata.Topics[p.Topic]
			leader := client.Broker(int(topic.Partitions[p.Partition].Leader))
			markers := fetchTimes(ctx, leader, p.Topic, lagRecord{topic.ID, p.Partition, *p.End - *p.Lag}, *p.End).markers
			mu.Lock()
			defer mu.Unlock()
			*p.Lag -= markers
			group.addLag(-markers)
		})
	}
	fetching.Wait()
}
