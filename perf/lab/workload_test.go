package lab

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/pacing"
)

func TestDriversRejectKeysTheyCannotHonor(t *testing.T) {
	for protocol, settings := range map[string][]string{
		"raw":    {"topics=2", "linger=1ms", "consumer_cost=1ms", "payload_file=workload.go"},
		"native": {"topics=2", "backlog_bytes=1"},
	} {
		for _, setting := range settings {
			key, _, _ := strings.Cut(setting, "=")
			if _, err := Load("tail", "protocol="+protocol, setting); err == nil || !strings.Contains(err.Error(), "does not support "+key) {
				t.Errorf("%s, %s: %v", protocol, setting, err)
			}
		}
	}
}

func TestPayloadFile(t *testing.T) {
	load := func(content, more string) (Workload, error) {
		return parse(filepath.Join(writePayload(t, content), "w.toml"), []byte("payload_file = 'values'\n"+more), nil)
	}
	w, err := load("\uFEFFab\r\n\r\ncdefghijk\r\n", "")
	job, sent := Job{Workload: w, Count: 400, flow: newMeter()}, map[string]bool{}
	if err == nil {
		err = job.Generate(t.Context(), []Sender{func(_, value []byte, done func(error)) { sent[string(value)] = true; done(nil) }})
	}
	if err != nil || fmt.Sprint(sent) != "map[ab:true cdefghijk:true]" || w.RecordBytes != 2 || w.RecordBytesMax != 9 {
		t.Error(err, sent, w)
	}
	for content, want := range map[string]string{"": ":1: payload_file", "\n": "lines of text", "a\x00b": "payload_whole", "ab": ":2: record_bytes"} {
		if _, err := load(content, "record_bytes = 3"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", content, err)
		}
	}
}

func TestTopicsAreDealtToClients(t *testing.T) {
	job := Job{Workload: Workload{Topics: 3}, Topic: "a"}
	if got := fmt.Sprint(job.topics(), job.topicsOf(0, 2), job.topicsOf(1, 2), job.topicsOf(5, 6)); got != "[a a-t1 a-t2] [a a-t2] [a-t1] [a-t2]" {
		t.Error(got)
	}
}

func TestBurstsDoNotOutlastTheLinger(t *testing.T) {
	w, _ := Load("keyed-100", "rate=1000000")
	if burst := newProducer(&Job{Workload: w}, 0, nil, nil).burst; burst != 25 {
		t.Errorf("bursts of %d records, with 50 per linger", burst)
	}
}

func TestConsumerCostAddsUpPerRecord(t *testing.T) {
	job := Job{Workload: Workload{ConsumerCost: Duration{time.Millisecond}}, flow: newMeter()}
	h, fetched := newHandler(&job), time.Now()
	defer h.close()
	for range 3 {
		if err := h.handle(t.Context(), nil, fetched); err != nil || time.Now().Before(h.busyUntil) {
			t.Fatalf("returned early: %v", err)
		}
	}
	if busy := h.busyUntil.Sub(fetched); busy != 3*time.Millisecond || job.flow.records() != 3 {
		t.Error(busy, job.flow.records())
	}
}

// drainDriver produces 1,000 records per second, and each group consumes 3,000.
type drainDriver struct{ Bare }

func (drainDriver) Produce(ctx context.Context, job Job) error {
	job.Started(0)
	for start := time.Now(); time.Since(start) < job.Length && pacing.Sleep(ctx, 10*time.Millisecond) == nil; {
		job.Completed(time.Now(), time.Now(), 10, 0)
	}
	return nil
}

func (drainDriver) Consume(ctx context.Context, job Job) error {
	job.Started(0)
	for job.backlog.awaitRelease(ctx); pacing.Sleep(ctx, 10*time.Millisecond) == nil; {
		job.Completed(time.Time{}, time.Now(), 30, 0)
	}
	return ctx.Err()
}

func TestBacklogDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The lag of 8,500 records shrinks by 2,000 per second, to the 500 that count as drained.
		for duration, caughtUp := range map[float64]bool{6: true, 3: false} {
			w, _ := Load("backlog", "rate=1000", "groups=2", "backlog_bytes=7500000", "warm_up=1s", fmt.Sprint("duration=", duration, "s"))
			r, err := Run(t.Context(), w, Target{Driver: drainDriver{}}, func(string) {})
			if d := r.Drain; err != nil || d.CaughtUp != caughtUp || math.Abs(d.Seconds-min(4, duration)) > 0.05 || math.Abs(d.MBPerSecond-3) > 0.05 {
				t.Errorf("%+v, %v", d, err)
			}
			if r.KeptUp() != caughtUp || strings.Contains(fmt.Sprint(r.Notes), "not drained") == caughtUp || w.PartitionRetention() != -1 {
				t.Errorf("%v s: kept up: %v, %v", duration, r.KeptUp(), r.Notes)
			}
		}
	})
}
