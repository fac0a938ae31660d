package main

import (
	"bufio"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestWorkerDoesNotFetchFromEmptyLeaders(t *testing.T) {
	t.Parallel()
	const backlog = 100
	cluster := ringlogtest.StartCluster(t, 3, "offsets.topic.num.partitions=1")
	s := consumeSite{t, strings.Join(cluster.Brokers(), ","), "jobs", ""}
	total := func(metric string) (sum int) {
		for _, node := range cluster.Nodes {
			response, err := http.Get("http://" + node.Admin + "/metrics")
			s.check(err)
			text, err := io.ReadAll(response.Body)
			s.check(err)
			s.check(response.Body.Close())
			if match := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(metric) + ` (\d+)$`).FindSubmatch(text); match != nil {
				count, _ := strconv.Atoi(string(match[1]))
				sum += count
			}
		}
		return sum
	}
	const fetches, locked = `ringlog_kafka_requests_total{api="ShareFetch"}`, "ringlog_queue_delivered_records_total"
	s.run(exitOK, "", "topic create TOPIC -p 3")
	s.run(exitOK, strings.Repeat("backlog\n", backlog), "produce TOPIC -p 0")
	reader, writer := io.Pipe()
	_, wait := s.start(writer, "consume TOPIC --queue TOPIC --exec cat -n "+strconv.Itoa(backlog+2))
	t.Cleanup(func() { reader.Close() })
	lines := bufio.NewReader(reader)
	run := func(jobs int) (output string) {
		for range jobs {
			line, err := lines.ReadString('\n')
			s.check(err)
			output += line
		}
		return output
	}

	run(10)
	before := total(fetches)
	run(40)
	if sent := total(fetches) - before; sent < 38 || sent > 60 {
		t.Errorf("40 jobs of one leader took %d fetches", sent)
	}
	s.run(exitOK, "beside\n", "produce TOPIC -p 1")
	if !strings.Contains(run(backlog-50), "beside") {
		t.Error("the job of a watched leader waited for the backlog")
	}
	run(1)
	s.run(exitOK, "later\n", "produce TOPIC -p 2")
	expect(t, "the job that reached an idle worker", run(1), "later\n")
	if code, complaint := wait(); code != exitOK {
		t.Fatalf("exit code %d: %s", code, complaint)
	}
	if got := total(locked); got != backlog+2 {
		t.Errorf("the worker locked %d jobs to run %d", got, backlog+2)
	}
}
