package main

import (
	"testing"

	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"ringlog/client"
	"ringlog/examples/internal/demotest"
)

func TestTraceContinuesInTheConsumer(t *testing.T) {
	recorder := tracetest.NewSpanRecorder()
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)).Tracer("test")
	c := demotest.StartWith(t, client.Config{Hooks: tracingHooks(tracer, propagation.TraceContext{})})
	if err := orderAndShip(t.Context(), c, tracer); err != nil {
		t.Fatal(err)
	}
	spans := map[string]sdktrace.ReadOnlySpan{}
	for _, span := range recorder.Ended() {
		spans[span.Name()] = span
	}
	var parent trace.SpanID
	for _, name := range []string{"checkout", "send " + topic, "receive " + topic, "ship"} {
		span := spans[name]
		if span == nil || span.Parent().SpanID() != parent {
			t.Fatalf("span %q is missing or has another parent", name)
		}
		parent = span.SpanContext().SpanID()
	}
}
