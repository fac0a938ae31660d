package queue

import (
	"runtime"
	"strings"
	"testing"

	"ringlog/broker/admission"
	"ringlog/broker/internal/node"
	"ringlog/group/deadletter"
	"ringlog/group/share"
	"ringlog/record"
)

func TestLookupsWaitForADecompressor(t *testing.T) {
	var builder record.Builder
	builder.Reset(record.BuilderOptions{Codec: record.CodecSnappy})
	builder.Append(5, nil, make([]byte, 2<<20))
	batch, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	for name, lookUp := range map[string]func() error{
		"timestamp":         func() error { _, _, _, err := node.FindTimestamp(batch, 1, 0); return err },
		"largest timestamp": func() error { _, _, _, err := node.MaxTimestamp(batch, 0); return err },
		"keys of a queue":   func() error { return new(shareChunk).list(batch, new(share.Batch), true) },
		"dead letters": func() error {
			_, err := (&sourceWalk{offsets: []int64{0}, visit: func(*deadletter.Record) bool { return true }}).scan(batch)
			return err
		},
	} {
		only, done := admission.AwaitDecompressor(batch), make(chan error, 1)
		go func() { done <- lookUp() }()
		for stacks := make([]byte, 4<<20); len(done) == 0 && !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "AwaitDecompressor"); {
			runtime.Gosched()
		}
		waited := len(done) == 0
		only.Release()
		if err := <-done; err != nil || !waited {
			t.Errorf("%s: waited %v, error %v", name, waited, err)
		}
	}
}
