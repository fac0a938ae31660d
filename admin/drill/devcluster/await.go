package devcluster

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/pacing"
)

// Timeout bounds every wait. Only a hang reaches it, even on a busy machine.
const Timeout = 2 * time.Minute

// Await polls until check returns nil. After Timeout it reports check's last error.
func Await(ctx context.Context, what string, check func(context.Context) error) error {
	began := time.Now()
	for {
		attempt, cancel := context.WithTimeout(ctx, Timeout/4)
		err := check(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if time.Since(began) > Timeout {
			return fmt.Errorf("timed out waiting for %s: %v", what, err)
		}
		if err := pacing.Sleep(ctx, 30*time.Millisecond+time.Since(began)/20); err != nil {
			return err
		}
	}
}

// AwaitInSync waits until every node sees all nodes alive and all replicas in sync.
func (c *Cluster) AwaitInSync(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers()...), kgo.Dialer(c.auth.Kafka((&net.Dialer{Timeout: 10 * time.Second}).DialContext)))
	if err != nil {
		return err
	}
	defer client.Close()
	return Await(ctx, "the cluster to be in sync", func(ctx context.Context) error {
		for _, broker := range client.SeedBrokers() {
			metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
			if err != nil {
				return err
			}
			if len(metadata.Brokers) < len(c.Nodes) || metadata.ControllerID < 0 {
				return fmt.Errorf("%d live brokers, controller %d", len(metadata.Brokers), metadata.ControllerID)
			}
			for _, topic := range metadata.Topics {
				for _, p := range topic.Partitions {
					if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
						return fmt.Errorf("%s-%d has leader %d, replicas %v, ISR %v", *topic.Topic, p.Partition, p.Leader, p.Replicas, p.ISR)
					}
				}
			}
		}
		return nil
	})
}
