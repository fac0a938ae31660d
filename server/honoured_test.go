package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestNothingIsCompactedWhileTheCleanerIsOff(t *testing.T) {
	t.Parallel()
	config := testConfig(t, t.TempDir())
	if err := applySettings(&config, "log.cleaner.enable=false log.cleaner.backoff.ms=1 log.cleanup.policy=compact log.roll.ms=1 log.cleaner.min.cleanable.ratio=0"); err != nil {
		t.Fatal(err)
	}
	s := start(t, config)
	producer := client(t, s)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if created, err := kadm.NewClient(producer).CreateTopic(ctx, 1, 1, nil, "t"); errors.Join(err, created.Err) != nil {
		t.Fatal(err, created.Err)
	}
	for dirty := 0; dirty < 30; { // the cleaner has seen work, and has had time for it
		if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		metrics := s.engine.Metrics()
		if metrics.Cleans > 0 {
			t.Fatal("the log was compacted")
		}
		if metrics.DirtyRatioMax > 0 {
			dirty++
		}
	}
}

func TestDelayOfFailedLogins(t *testing.T) {
	r, err := resolveSettings("listeners=SASL_PLAINTEXT://127.0.0.1:1 connection.failed.authentication.delay.ms=2s")
	if err != nil || r.guard.FailureDelay != 2*time.Second {
		t.Fatalf("%v, %+v", err, r)
	}
}
