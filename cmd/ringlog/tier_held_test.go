package main

import (
	"bufio"
	"strings"
	"testing"

	"ringlog/broker/tier"
	"ringlog/record"
)

func TestTierExportPassesATimestampThatHasNoDate(t *testing.T) {
	var b record.Builder
	b.Reset(record.BuilderOptions{})
	b.Append(1<<60, nil, []byte("first"))
	b.Append(1000, nil, []byte("second"))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	output := bufio.NewWriter(&text)
	err = exportBatch(output, tier.HeldSegment{Topic: "orders"}, batch, 0)
	if _ = output.Flush(); err != nil || !strings.Contains(text.String(), `"timestamp 1152921504606846976"`) || !strings.Contains(text.String(), "second") {
		t.Errorf("%v: %s", err, text.String())
	}
}
