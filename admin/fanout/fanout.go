// Package fanout sends a request to every broker over the Kafka protocol.
//
// This package is implementation, and can change in any release.
package fanout

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Missing is a broker without a response.
type Missing struct {
	Broker int32  `json:"broker"`
	Error  string `json:"error"`
}

// Ask asks all brokers at once, each for at most timeout. It fails only if all are missing.
func Ask[R any](ctx context.Context, client *kgo.Client, timeout time.Duration, ask func(context.Context, *kgo.Broker) (R, error)) (map[int32]R, []Missing, error) {
	brokers, err := kadm.NewClient(client).ListBrokers(ctx)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ids := brokers.NodeIDs()
	responses, failures := make([]R, len(ids)), make([]error, len(ids))
	var calls sync.WaitGroup
	for i, id := range ids {
		calls.Go(func() { responses[i], failures[i] = ask(ctx, client.Broker(int(id))) })
	}
	calls.Wait()
	byBroker, missing := map[int32]R{}, []Missing{}
	for i, id := range ids {
		if failures[i] != nil {
			missing = append(missing, Missing{id, failures[i].Error()})
		} else {
			byBroker[id] = responses[i]
		}
	}
	if len(ids) > 0 && len(byBroker) == 0 {
		err = fmt.Errorf("broker %d: %w", ids[0], failures[0])
	}
	return byBroker, missing, err
}
