// Command tracing follows an order from its producer to its consumer with OpenTelemetry, and prints the spans.
// hooks.go is the part to copy into a service.
//
//	go run ./tracing
package main

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"ringlog/client"
	"ringlog/examples/internal/demo"
)

const topic = "traced-orders"

func main() {
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSyncer(printer{})).Tracer("shop")
	config := client.Config{Hooks: tracingHooks(tracer, propagation.TraceContext{})}
	demo.MainWith(config, func(ctx context.Context, c *client.Client) error { return orderAndShip(ctx, c, tracer) })
}

func orderAndShip(ctx context.Context, c *client.Client, tracer trace.Tracer) error {
	producer, consumer, err := demo.Open(ctx, c, topic, 1)
	if err != nil {
		return err
	}
	checkout, span := tracer.Start(ctx, "checkout")
	_, err = producer.Produce(checkout, client.Record{Topic: topic, Value: []byte("1 teapot")})
	span.End()

	var records []client.Record
	if err == nil {
		records, err = consumer.Poll(ctx)
	}
	for _, r := range records {
		_, span := tracer.Start(consumer.RecordContext(ctx, r), "ship") // continues the trace of the checkout
		span.End()
	}
	return errors.Join(err, consumer.Close(ctx), producer.Close(ctx))
}

// printer stands where a service has an OTLP exporter.
type printer struct{}

func (printer) ExportSpans(_ context.Context, spans []sdktrace.ReadOnlySpan) error {
	for _, s := range spans {
		fmt.Printf("trace %s span %s parent %s %s\n", s.SpanContext().TraceID(), s.SpanContext().SpanID(), s.Parent().SpanID(), s.Name())
	}
	return nil
}

func (printer) Shutdown(context.Context) error { return nil }
