package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/bench/lab"
	"ringlog/perf"
)

// crossCheck sends as many records as a run did with Kafka's ProducerPerformance:
// one Java producer, whose figures include its own JVM warm-up.
func (o *options) crossCheck(ctx context.Context, run lab.Result, target lab.Target) (lab.Result, error) {
	w := run.Workload
	w.Name, w.Producers, w.Protocol, w.WarmUp = w.Name+" (ProducerPerformance)", 1, "java", lab.Duration{}
	w.Depth = 5 // the default of max.in.flight.requests.per.connection
	w.Description = "Kafka's own benchmark tool with the same topic, batch size and record count"
	result := lab.Result{Label: run.Label, Workload: w, Started: time.Now()}
	if err := o.installKafka(ctx); err != nil {
		return result, err
	}
	// With --record-size the tool draws a random number for every byte, which limits its rate.
	payload := filepath.Join(o.out, "payload.txt")
	if err := os.WriteFile(payload, randomLines(w.RecordBytes), 0o644); err != nil {
		return result, err
	}
	defer os.Remove(payload)
	err := lab.WithTopic(ctx, run.Workload, target, func(job lab.Job) error {
		text, err := output(exec.CommandContext(ctx, "java", o.java("org.apache.kafka.tools.ProducerPerformance",
			"--topic", job.Topic, "--num-records", fmt.Sprint(run.Produce.Records), "--payload-file", payload,
			"--throughput", fmt.Sprint(int64(cmp.Or(w.Rate, -1))), "--producer-props", "bootstrap.servers="+strings.Join(job.Brokers, ","),
			fmt.Sprint("acks=", w.Acks.Code), fmt.Sprint("batch.size=", w.BatchBytes), fmt.Sprint("linger.ms=", w.Linger.Milliseconds()),
			"compression.type="+w.Compression)...))
		if err == nil {
			result.Sample, err = parseProducerPerformance(text, int64(w.RecordBytes))
		}
		return err
	})
	result.Workload.Duration.Duration = time.Duration(result.Seconds*10) * time.Second / 10 // it stops by count
	return result, err
}

// randomLines returns at least 1 MiB of lines of random letters.
func randomLines(length int) (text []byte) {
	for len(text) < 1<<20 {
		for range length {
			text = append(text, 'A'+rand.N[byte](26))
		}
		text = append(text, '\n')
	}
	return text
}

var producerSummary = regexp.MustCompile(`([1-9]\d*) records sent, ([\d.]+) records/sec.* ([\d.]+) ms max latency, (\d+) ms 50th.* (\d+) ms 99th, (\d+) ms 99.9th`)

func parseProducerPerformance(text string, recordBytes int64) (lab.Sample, error) {
	match := producerSummary.FindStringSubmatch(text)
	if match == nil {
		return lab.Sample{}, fmt.Errorf("no summary in the output of ProducerPerformance: %s", text)
	}
	number := func(group int) float64 { v, _ := strconv.ParseFloat(match[group], 64); return v }
	micros := func(group int) int64 { return int64(1000 * number(group)) }
	records, rate := int64(number(1)), number(2)
	return lab.Sample{Seconds: number(1) / rate, Produce: lab.Flow{
		Totals: lab.Totals{Records: records, Bytes: records * recordBytes}, RecordsPerSecond: rate, MBPerSecond: rate * float64(recordBytes) / 1e6,
		Latency: &perf.Latency{Max: micros(3), P50: micros(4), P99: micros(5), P999: micros(6), Count: records},
	}}, nil
}
