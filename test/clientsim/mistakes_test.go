package clientsim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ringlog/client"
)

// mistake is a call that can never succeed, and its error.
type mistake struct {
	want error
	call func(ctx context.Context, c *client.Client) error
}

func newProducerWith(config client.ProducerConfig) func(context.Context, *client.Client) error {
	return func(ctx context.Context, c *client.Client) error {
		_, err := c.NewProducer(ctx, config)
		return err
	}
}

func newConsumerWith(config client.ConsumerConfig) func(context.Context, *client.Client) error {
	return func(ctx context.Context, c *client.Client) error {
		_, err := c.NewConsumer(ctx, config)
		return err
	}
}

// onProducer leaves the producer to Client.Close.
func onProducer(config client.ProducerConfig, use func(context.Context, *client.Producer) error) func(context.Context, *client.Client) error {
	return func(ctx context.Context, c *client.Client) error {
		p, err := c.NewProducer(ctx, config)
		if err != nil {
			return err
		}
		return use(ctx, p)
	}
}

func produceOf(r client.Record) func(context.Context, *client.Producer) error {
	return func(ctx context.Context, p *client.Producer) error {
		defer p.Close(ctx)
		return p.ProduceAsync(ctx, r, nil)
	}
}

func onConsumer(use func(context.Context, *client.Consumer) error) func(context.Context, *client.Client) error {
	return func(ctx context.Context, c *client.Client) error {
		s, err := c.NewConsumer(ctx, client.ConsumerConfig{Topics: []string{outputTopic}})
		if err != nil {
			return err
		}
		defer s.Close(ctx)
		return use(ctx, s)
	}
}

var mistakes = map[string]mistake{
	"an unknown codec":             {client.ErrInvalidRequest, newProducerWith(client.ProducerConfig{Compression: "zip"})},
	"a transaction without acks":   {client.ErrInvalidRequest, newProducerWith(client.ProducerConfig{TransactionalID: "t", Acks: client.AcksNone})},
	"a linger beyond the timeout":  {client.ErrInvalidRequest, newProducerWith(client.ProducerConfig{Linger: time.Hour})},
	"a transaction timeout of 1µs": {client.ErrInvalidRequest, newProducerWith(client.ProducerConfig{TransactionalID: "t", TransactionTimeout: 1000})},
	"a consumer without topics":    {client.ErrInvalidRequest, newConsumerWith(client.ConsumerConfig{Group: "g"})},
	"a malformed pattern":          {client.ErrInvalidRequest, newConsumerWith(client.ConsumerConfig{TopicPattern: "("})},
	"a negative start":             {client.ErrInvalidRequest, newConsumerWith(client.ConsumerConfig{Topics: []string{eventsTopic}, Group: "g", Start: client.AtOffset(-2)})},
	"a misspelled subscription":    {client.ErrUnknownTopic, newConsumerWith(client.ConsumerConfig{Topics: []string{"evnets"}, Group: "g"})},
	"a misspelled topic":           {client.ErrUnknownTopic, onProducer(client.ProducerConfig{}, produceOf(client.Record{Topic: "evnets"}))},
	"a record without a topic":     {client.ErrInvalidTopic, onProducer(client.ProducerConfig{}, produceOf(client.Record{}))},
	"a partition out of range":     {client.ErrUnknownTopic, onProducer(client.ProducerConfig{ManualPartition: true}, produceOf(client.Record{Topic: eventsTopic, Partition: -1}))},
	"a commit without an id":       {client.ErrInvalidRequest, onProducer(client.ProducerConfig{}, func(ctx context.Context, p *client.Producer) error { return p.CommitTransaction(ctx) })},
	"a record after Close": {client.ErrClosed, onProducer(client.ProducerConfig{}, func(ctx context.Context, p *client.Producer) error {
		_, _ = p.Close(ctx), p.Close(ctx)
		return p.ProduceAsync(ctx, client.Record{Topic: eventsTopic}, nil)
	})},
	"a commit without a group": {client.ErrInvalidRequest, onConsumer(func(ctx context.Context, s *client.Consumer) error { return s.Commit(ctx) })},
	"a seek in another topic": {client.ErrNotAssigned, onConsumer(func(ctx context.Context, s *client.Consumer) error {
		return s.Seek(ctx, client.TopicPartition{Topic: eventsTopic}, client.Earliest())
	})},
	"a poll after Close": {client.ErrClosed, onConsumer(func(ctx context.Context, s *client.Consumer) error {
		_, _ = s.Close(ctx), s.Close(ctx)
		_, err := s.Poll(ctx)
		return err
	})},
	"a worker without a handler": {client.ErrInvalidRequest, func(ctx context.Context, c *client.Client) error {
		return c.Work(ctx, client.WorkerConfig{Group: "q", Topics: []string{eventsTopic}}, nil)
	}},
}

// mistakesRole makes calls that must fail with their own error or that of an outage, and must not disturb the other roles.
func mistakesRole(*process, string) role {
	names := slices.Sorted(maps.Keys(mistakes))
	return func(a *actor) {
		for ; a.active() && !a.world.calm.Load(); a.think(15 * time.Second) {
			name := pick(a.dice, names...)
			b := bounds{limit: 6 * a.config.RetryTimeout, afterCancel: 2 * closeGrace}
			_ = a.callWithin(name, b, func(ctx context.Context) error {
				err := mistakes[name].call(ctx, a.client)
				if errors.Is(err, mistakes[name].want) {
					return nil
				}
				if err == nil || a.active() && !isAny(err, outageErrors...) {
					a.world.failf("wrong error", "%s got %v for %s, want %v", a.name, err, name, mistakes[name].want)
				}
				return err
			})
		}
	}
}
