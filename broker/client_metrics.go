package broker

import (
	"context"
	"errors"
	"fmt"

	"ringlog/broker/clientmetrics"
	"ringlog/meta"
)

// Clients returns the registry of Kafka connections.
func (b *Broker) Clients() *clientmetrics.Registry { return &b.clients }

// ListClients describes this broker's Kafka clients that match a filter.
func (b *Broker) ListClients(filter string) clientmetrics.Listing {
	return b.clients.List(clientmetrics.Now(), b.Image(), filter)
}

// AlterMetricsSubscription returns once this broker has applied the change.
func (b *Broker) AlterMetricsSubscription(ctx context.Context, command meta.AlterMetricsSubscription, validateOnly bool) error {
	if needed, err := command.Check(b.Image()); err != nil || !needed || validateOnly {
		return err
	}
	ctx, cancel := b.node.WithClosing(ctx)
	defer cancel()
	result, err := b.options.Controller.Propose(ctx, command)
	if errors.Is(err, meta.ErrInvalidRequest) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: alter client metrics subscription: %w", ErrControlPlane, err)
	}
	return b.node.AwaitIndex(ctx, result.(meta.Applied).Index)
}
