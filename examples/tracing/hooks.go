package main

import (
	"context"
	"slices"
	"strconv"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"ringlog/client"
)

// tracingHooks gives each record a span on both sides, and carries the trace between them in its headers.
func tracingHooks(tracer trace.Tracer, propagator propagation.TextMapPropagator) client.Hooks {
	return client.Hooks{
		OnProduce: func(ctx context.Context, r *client.Record) context.Context {
			ctx, _ = tracer.Start(ctx, "send "+r.Topic, trace.WithSpanKind(trace.SpanKindProducer), destination(r.Topic))
			propagator.Inject(ctx, headerCarrier{r})
			return ctx
		},
		OnProduced: func(ctx context.Context, _ client.Record, result client.Result, err error) {
			span := trace.SpanFromContext(ctx)
			if err != nil {
				span.SetStatus(codes.Error, err.Error())
			} else {
				span.SetAttributes(position(result.Partition, result.Offset)...)
			}
			span.End()
		},
		// The span marks the arrival. The application's own spans, which time the processing, become its children.
		OnConsume: func(ctx context.Context, r client.Record, group string) context.Context {
			ctx, span := tracer.Start(propagator.Extract(ctx, headerCarrier{&r}), "receive "+r.Topic, trace.WithSpanKind(trace.SpanKindConsumer), destination(r.Topic))
			defer span.End()
			span.SetAttributes(position(r.Partition, r.Offset)...)
			if group != "" {
				span.SetAttributes(attribute.String("messaging.consumer.group.name", group))
			}
			return ctx
		},
	}
}

func destination(topic string) trace.SpanStartOption {
	return trace.WithAttributes(attribute.String("messaging.system", "kafka"), attribute.String("messaging.destination.name", topic))
}

func position(partition int32, offset int64) []attribute.KeyValue {
	return []attribute.KeyValue{
		attribute.String("messaging.destination.partition.id", strconv.Itoa(int(partition))),
		attribute.Int64("messaging.kafka.offset", offset),
	}
}

// headerCarrier implements propagation.TextMapCarrier. Instrumented Kafka clients use the same headers.
type headerCarrier struct{ record *client.Record }

func (c headerCarrier) Get(key string) string {
	for _, h := range c.record.Headers {
		if string(h.Key) == key {
			return string(h.Value)
		}
	}
	return ""
}

// Set replaces the header that a forwarded record already has.
func (c headerCarrier) Set(key, value string) {
	others := slices.DeleteFunc(c.record.Headers, func(h client.Header) bool { return string(h.Key) == key })
	c.record.Headers = append(others, client.Header{Key: []byte(key), Value: []byte(value)})
}

func (c headerCarrier) Keys() (keys []string) {
	for _, h := range c.record.Headers {
		keys = append(keys, string(h.Key))
	}
	return keys
}
