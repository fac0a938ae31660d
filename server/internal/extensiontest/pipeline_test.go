package extensiontest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/server/servertest"
)

// codeOf returns "ok" for nil.
func codeOf(err error) string {
	if failure, ok := errors.AsType[*extension.Error](err); ok {
		return string(failure.Code)
	} else if err != nil {
		return err.Error()
	}
	return "ok"
}

// pipelined serves lines of the form "command topic text".
var pipelined = extension.Frontend{Name: "PIPE", Addr: "127.0.0.1:0", Protocol: extension.Pipelined(
	extension.Framing{Delimiter: "\n", ReuseRequests: true}, func(c *extension.Client) extension.Handler {
		return func(ctx context.Context, line []byte, out *bufio.Writer) (err error) {
			words := append(strings.SplitN(string(line), " ", 3), "", "")
			topic, text := words[1], words[2]
			put := func() {
				c.AppendThen(topic, 0, func(out *bufio.Writer, stored []extension.Position, err error) {
					if text == "panic" {
						panic("planted")
					} else if err != nil {
						fmt.Fprintln(out, codeOf(err))
					} else {
						fmt.Fprintln(out, stored[0].Offset)
					}
				}, extension.Record{Value: line[len(line)-len(text):]})
			}
			var result any
			switch words[0] {
			case "put":
				put()
				return nil
			case "silent": // a write without a response
				c.AppendThen(topic, 0, nil, extension.Record{Value: []byte(text)})
				return nil
			case "count":
				result = len(readAll(ctx, c, extension.ReadRequest{Topic: topic}))
			case "around": // text before and after an append, and a flush
				fmt.Fprint(out, "<")
				put()
				fmt.Fprint(out, ">")
				check(out.Flush())
			case "block":
				<-c.InputEnded()
			case "panic":
				panic("planted")
			case "login":
				err = c.Login(ctx, extension.Credentials{User: topic, Password: password})
			case "who":
				result = fmt.Sprint(c.LoginRequired(), "/", c.User())
			case "end":
				_, result, err = c.Offsets(ctx, topic, 0)
			case "at":
				result, err = c.OffsetAt(ctx, topic, 0, time.UnixMilli(1))
			case "trim":
				result, err = c.Trim(ctx, topic, 0, 1)
			case "delete":
				err = c.DeleteTopic(ctx, topic)
			case "await":
				result, err = c.Await(ctx, time.Hour, extension.Cursor{Topic: topic, Offset: extension.Earliest})
			case "read":
				err = c.Read(ctx, extension.ReadRequest{Topic: topic, Wait: time.Hour}, func(extension.Page) error { return nil })
			case "job":
				err = c.FetchJobs(ctx, extension.JobRequest{Group: "g", Topic: topic, JobsMax: 1, Wait: time.Hour}, func(extension.Job) error { return nil })
			}
			if result == nil || err != nil {
				result = codeOf(err)
			}
			fmt.Fprintln(out, result)
			return nil
		}
	})}

// exchange sends requests and compares the next bytes.
func exchange(t *testing.T, conn net.Conn, requests, want string) {
	t.Helper()
	must(io.WriteString(conn, requests))
	got := make([]byte, len(want))
	if _, err := io.ReadFull(conn, got); string(got) != want {
		t.Fatalf("%.100q: got %.300q, %v; want %.300q", requests, got, err, want)
	}
}

// puts returns count writes to each topic in turn, from an offset on, and their responses.
func puts(from, count int, topics ...string) (requests, responses string) {
	var in, out strings.Builder
	for i := from; i < from+count; i++ {
		for _, topic := range topics {
			fmt.Fprintln(&in, "put", topic, i)
			fmt.Fprintln(&out, i)
		}
	}
	return in.String(), out.String()
}

func expectCounting(t *testing.T, log extension.Log, count int, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		records := readAll(t.Context(), log, extension.ReadRequest{Topic: topic})
		for i, r := range records {
			if string(r.Value) != fmt.Sprint(i) {
				t.Fatalf("%s has %q at offset %d", topic, r.Value, i)
			}
		}
		if len(records) != count {
			t.Errorf("%s has %d records, want %d", topic, len(records), count)
		}
	}
}

func TestPipelinedWritesShareCommits(t *testing.T) {
	t.Parallel()
	f := start(t, "shards=1", pipelined)
	topics := strings.Fields("a b c d e f g h i j")
	conn := f.dial("PIPE")
	requests, responses := puts(0, 1, topics...) // creates the topics
	exchange(t, conn, requests, responses)
	const commits = `shard_commits_total{shard="0"}`
	before := f.metric(commits)
	requests, responses = puts(1, 100, topics...)
	exchange(t, conn, requests+"end j\n", responses+"101\n")
	if used := f.metric(commits) - before; used < 1 || used > 50 {
		t.Errorf("1,000 writes took %v commits", used)
	}
	expectCounting(t, f.log, 101, topics...)
}

func TestPipelinedResponsesStayInOrder(t *testing.T) {
	t.Parallel()
	f := start(t, "message.max.bytes=1000", pipelined)
	conn := f.dial("PIPE")
	exchange(t, conn, "put t x\nnothing\nput bad/name x\nput t "+strings.Repeat("x", 2000)+"\naround t x\nput t x\nend t\n", "0\nok\ninvalid\ntoo_large\n<1\n>ok\n2\n3\n")
	exchange(t, conn, "put t x\nblock\n", "3\n") // a later handler does not hold back the response
	check(conn.Close())

	for i, requests := range []string{"put t x\npanic\nput t x\n", "put t panic\n"} {
		conn = f.dial("PIPE")
		must(io.WriteString(conn, requests))
		if got, _ := io.ReadAll(conn); string(got) != []string{"4\n", ""}[i] {
			t.Errorf("%q: got %q", requests, got)
		}
	}
	await(f.ctx, func() bool { return f.metric(`memory_in_use_bytes{pool="frames"}`) == 0 })
}

func TestWriteWithoutAResponse(t *testing.T) {
	t.Parallel()
	conn := start(t, "", pipelined).dial("PIPE")
	exchange(t, conn, "silent t x\nsilent t x\nput t x\nsilent t x\ncount t\n", "2\n4\n")
	must(io.WriteString(conn, "silent bad/name x\n"))
	if got, err := io.ReadAll(conn); len(got) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a failed write must close the connection: got %q, %v", got, err)
	}
}

func TestPipelinedWritesKeepTheirOrderThroughFailover(t *testing.T) {
	t.Parallel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 3, Frontends: []extension.Frontend{pipelined}})
	ctx, topics := t.Context(), strings.Fields("a b c d e f")
	for _, topic := range topics {
		check(cluster.Server(1).Log().CreateTopic(ctx, topic, extension.TopicConfig{Partitions: 1}))
	}
	leader := int(must(cluster.Server(1).Log().Partitions(ctx, "a"))[0].Leader)
	other := cluster.Server(leader%3 + 1)
	conn := must(net.Dial("tcp", other.FrontendAddr("PIPE").String()))
	defer conn.Close()
	check(conn.SetDeadline(time.Now().Add(patience)))
	requests, responses := puts(0, 10, topics...)
	exchange(t, conn, requests+"end a\nat a\n", responses+"10\n0\n")

	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		_ = cluster.Server(leader).Shutdown(ctx)
	}()
	count := 10
	for last := false; !last; count += 100 {
		select {
		case <-stopped:
			last = true
		default:
		}
		requests, responses = puts(count, 100, topics...)
		exchange(t, conn, requests+"count a\n", responses+fmt.Sprintln(count+100))
	}
	expectCounting(t, other.Log(), count, topics...)
	for _, topic := range topics { // some have another leader
		exchange(t, conn, "trim "+topic+"\nat "+topic+"\nawait "+topic+"\n", "1\n1\n0\n")
		must(other.Log().Trim(ctx, topic, 0, extension.Latest))
	}
	requests, responses = puts(count, 1, topics...) // the producer outlives its records
	exchange(t, conn, requests, responses)
}

func TestLongPollsEndWithTheInput(t *testing.T) {
	t.Parallel()
	f := start(t, "", pipelined)
	check(f.log.CreateTopic(f.ctx, "empty", extension.TopicConfig{}))
	for requests, want := range map[string]string{
		"block\nput t x\nread t\nawait t\n": "ok\n0\nok\n0\n",
		"read empty\n":                      "unavailable\n",
		"await empty\n":                     "unavailable\n",
		"job empty\n":                       "unavailable\n",
	} {
		conn := f.dial("PIPE").(*net.TCPConn)
		must(io.WriteString(conn, requests))
		check(conn.CloseWrite())
		if got, _ := io.ReadAll(conn); string(got) != want {
			t.Errorf("%q: got %q, want %q", requests, got, want)
		}
	}
}

func TestForwardedPollOfAGoneWorkerKeepsNoJob(t *testing.T) {
	t.Parallel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 2, Settings: map[string]string{
		"group.share.record.lock.duration.ms": "3600000", "group.share.max.record.lock.duration.ms": "3600000",
	}})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	check(cluster.Server(1).Log().CreateTopic(ctx, "jobs", extension.TopicConfig{Partitions: 1}))
	leader := int(must(cluster.Server(1).Log().Partitions(ctx, "jobs"))[0].Leader)
	other := cluster.Server(leader%2 + 1).Log()
	await(ctx, func() bool { return len(must(other.Topics(ctx))) > 0 })
	fetch := func(ctx context.Context, wait time.Duration) (jobs int, err error) {
		err = other.FetchJobs(ctx, extension.JobRequest{Group: "g", Topic: "jobs", JobsMax: 1, Wait: wait}, func(extension.Job) error {
			jobs++
			return nil
		})
		return jobs, err
	}
	must(fetch(ctx, 0)) // starts the queue

	polling, leave := context.WithTimeout(ctx, 50*time.Millisecond) // ends within the poll's round at the leader
	defer leave()
	var worker sync.WaitGroup
	worker.Go(func() { _, _ = fetch(polling, time.Hour) })
	<-polling.Done()
	must(cluster.Server(leader).Log().Append(ctx, "jobs", 0, extension.Record{}))
	worker.Wait()
	if jobs, err := fetch(ctx, time.Hour); jobs != 1 {
		t.Errorf("the next worker got %d jobs, %v", jobs, err)
	}
}

func TestSplitAndSpeakFirst(t *testing.T) {
	t.Parallel()
	// A request starts with its length as a digit.
	split := extension.SplitFunc(func(data []byte) (int, error) { return int(data[0] - '0'), nil })
	f := start(t, "", extension.Frontend{Name: "FIRST", Addr: "127.0.0.1:0", Protocol: extension.Pipelined(
		extension.Framing{Split: split, BytesMax: 5}, func(c *extension.Client) extension.Handler {
			check(c.Send([]byte("hello ")))
			return func(_ context.Context, request []byte, out *bufio.Writer) error {
				fmt.Fprintf(out, "<%s>", request)
				if len(request) == 1 {
					c.Go(func(context.Context) { _ = c.Send([]byte("pushed")) })
				}
				return nil
			}
		})})
	conn := f.dial("FIRST")
	exchange(t, conn, "", "hello ")
	exchange(t, conn, "3ab4c", "<3ab>")
	exchange(t, conn, "de1", "<4cde><1>pushed")
	must(io.WriteString(conn, "6abcde"))
	if got, _ := io.ReadAll(conn); len(got) > 0 {
		t.Errorf("a request above the limit got %q", got)
	}
}
