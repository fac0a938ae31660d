package main

// Kafka's ProducerPerformance runs in one long-lived JVM for all systems, so that none of them is
// measured with a cold client. The tool stops after a number of records, not after a time, so each
// call sends as many as the system's highest rate so far predicts for the wanted duration.

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ringlog/perf"
	"ringlog/perf/lab"
)

//go:embed RepeatProducerPerformance.java
var javaClientSource []byte

const (
	// javaClientOptions are those of kafka-producer-perf-test.sh, and a locale whose numbers can be parsed.
	javaClientOptions = "-server -Xmx512m -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15 -Duser.language=en -Duser.country=US"
	javaInFlight      = 5 // the default of max.in.flight.requests.per.connection
	// javaFirstRate is the guess for a system's first call, in records per second.
	javaFirstRate = 10_000
	// javaGrace is how long a call may exceed ten times its predicted length. The producer retries for as long.
	javaGrace = 2 * time.Minute
)

// javaClient is the running JVM.
type javaClient struct {
	stop     func()
	requests io.Writer
	output   *bufio.Scanner
	// rates are the highest so far, in records per second, by workload, system and durability.
	rates map[[3]string]float64
	// warm is by whether TLS is used.
	warm map[bool]bool
}

func (e *experiment) ensureJavaClient(ctx context.Context) error {
	if e.javaClient != nil {
		return nil
	}
	source := filepath.Join(e.out, "RepeatProducerPerformance.java")
	if err := cmp.Or(e.installKafka(ctx), os.WriteFile(source, javaClientSource, 0o644)); err != nil {
		return err
	}
	command := exec.Command("java", append(strings.Fields(javaClientOptions), "-cp", filepath.Join(e.kafkaJars, "*"), source)...)
	requests, inputErr := command.StdinPipe()
	output, outputErr := command.StdoutPipe()
	command.Stderr = command.Stdout
	if err := cmp.Or(inputErr, outputErr); err != nil {
		return err
	}
	if err := command.Start(); err != nil {
		return err
	}
	e.javaClient = &javaClient{requests: requests, output: bufio.NewScanner(output), rates: map[[3]string]float64{}, warm: map[bool]bool{},
		stop: sync.OnceFunc(func() { _, _ = command.Process.Kill(), command.Wait() })}
	return nil
}

func (e *experiment) stopJavaClient() {
	if e.javaClient != nil {
		e.javaClient.stop()
		e.javaClient = nil
	}
}

// call returns the output of one call of ProducerPerformance. If ctx ends first, so does the JVM.
func (j *javaClient) call(ctx context.Context, arguments []string) (string, error) {
	defer context.AfterFunc(ctx, j.stop)()
	_, err := fmt.Fprintln(j.requests, strings.Join(arguments, "\t"))
	const linesMax = 40 // a failed record prints a stack trace
	var lines []string
	for j.output.Scan() {
		if j.output.Text() == "END" {
			return strings.Join(lines, "\n"), nil
		}
		lines = append(lines[max(0, len(lines)-linesMax):], j.output.Text())
	}
	return "", fmt.Errorf("ProducerPerformance ended: %w\n%s", cmp.Or(context.Cause(ctx), err, j.output.Err(), io.EOF), strings.Join(lines, "\n"))
}

// send calls ProducerPerformance for about length.
func (j *javaClient) send(ctx context.Context, job lab.Job, properties []string, length time.Duration) (lab.Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*length+javaGrace)
	defer cancel()
	key := [3]string{job.Name, job.Label, string(job.Durability)}
	records := max(1, int64(cmp.Or(job.Rate, j.rates[key], javaFirstRate)*length.Seconds()))
	text, err := j.call(ctx, slices.Concat([]string{"--topic", job.Topic, "--num-records", fmt.Sprint(records), "--record-size", fmt.Sprint(job.RecordBytes),
		"--throughput", fmt.Sprint(int64(cmp.Or(job.Rate, -1))), "--producer-props", "bootstrap.servers=" + strings.Join(job.Brokers, ","),
		fmt.Sprint("acks=", job.Acks.Code), fmt.Sprint("batch.size=", job.BatchBytes), fmt.Sprint("linger.ms=", job.Linger.Milliseconds()),
		"compression.type=" + job.Compression}, properties))
	if err != nil {
		return lab.Sample{}, err
	}
	sample, err := parseProducerPerformance(text, records, int64(job.RecordBytes))
	j.rates[key] = max(j.rates[key], sample.Produce.RecordsPerSecond)
	return sample, err
}

func suitsJava(w lab.Workload) bool { return produceOnly(w) && w.Topics <= 1 && w.PayloadFile == "" }

// runJava is lab.Run with one ProducerPerformance as the client.
func (e *experiment) runJava(ctx context.Context, s system, c *cluster, w lab.Workload) (lab.Result, error) {
	result := lab.Result{Label: s.name, Workload: w, Congestion: perf.CurrentEnvironment().Congestion}
	result.Workload.Producers, result.Workload.Depth, result.Workload.Protocol = 1, javaInFlight, "java"
	if err := e.ensureJavaClient(ctx); err != nil {
		return result, err
	}
	var properties []string
	if s.usesTLS() {
		properties = []string{"security.protocol=SSL", "ssl.truststore.type=PEM", "ssl.truststore.location=" + c.truststore()}
	}
	err := lab.WithTopic(ctx, w, c.targetFor(s), func(job lab.Job) error {
		// If Kafka rejects a partition's first batch because it has no leader yet, and accepts the second, the producer never recovers.
		if err := c.awaitEnds(ctx, job.Topic); err != nil {
			return err
		}
		for began := time.Now(); time.Since(began) < w.WarmUp.Duration/2; {
			if _, err := e.javaClient.send(ctx, job, properties, w.WarmUp.Duration); err != nil {
				return err
			}
		}
		result.Started = time.Now()
		machine, usage := perf.StartCPUMeter(0), lab.WatchProcesses(job.PIDs)
		sample, err := e.javaClient.send(ctx, job, properties, w.Duration.Duration)
		sample.Brokers = usage()
		result.Sample, result.Notes = sample, machine.Stop().Warnings()
		return err
	})
	if err != nil {
		e.stopJavaClient()
	}
	return result, err
}

var producerSummary = regexp.MustCompile(`([1-9]\d*) records sent, ([\d.]+) records/sec.* ([\d.]+) ms max latency, (\d+) ms 50th.* (\d+) ms 99th, (\d+) ms 99.9th`)

// parseProducerPerformance fails unless all records were acknowledged. The tool itself succeeds regardless.
func parseProducerPerformance(text string, records, recordBytes int64) (lab.Sample, error) {
	match := producerSummary.FindStringSubmatch(text)
	if match == nil || match[1] != fmt.Sprint(records) {
		return lab.Sample{}, fmt.Errorf("ProducerPerformance did not report %d acknowledged records: %s", records, text)
	}
	number := func(group int) float64 { v, _ := strconv.ParseFloat(match[group], 64); return v }
	micros := func(group int) int64 { return int64(1000 * number(group)) }
	return sampleOf(records, recordBytes, number(2), perf.Latency{Max: micros(3), P50: micros(4), P99: micros(5), P999: micros(6)}), nil
}

// sampleOf converts the summary of another program, which wrote records at rate per second.
func sampleOf(records, recordBytes int64, rate float64, latency perf.Latency) lab.Sample {
	latency.Count = records
	return lab.Sample{Seconds: float64(records) / rate, Produce: lab.Flow{
		Totals: lab.Totals{Records: records, Bytes: records * recordBytes}, RecordsPerSecond: rate, MBPerSecond: rate * float64(recordBytes) / 1e6,
		Latency: &latency,
	}}
}
