package extensiontest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/server/servertest"
)

func TestMessagesKeepTheirOrderAndPrecedeAClose(t *testing.T) {
	t.Parallel()
	message := func(i int) string { // some are too large for a batch
		if i%1000 == 500 {
			return strings.Repeat("x", 100_000)
		}
		return fmt.Sprintln(i)
	}
	const count = 20_000
	var want strings.Builder
	for i := range count {
		want.WriteString(message(i))
	}
	f, _ := serveLines(t, func(_ context.Context, c *extension.Client, line string, out *bufio.Writer) {
		if line == "flush" {
			for i := range count {
				fmt.Fprint(out, message(i))
				check(out.Flush())
			}
			fmt.Fprint(out, "end")
			return
		}
		c.Go(func(context.Context) {
			var reused []byte
			for i := range count {
				reused = append(reused[:0], message(i)...)
				check(c.Send(reused))
			}
			c.Close(io.EOF)
		})
	})
	exchange(t, f.dial("HELD"), "flush\nflush\n", want.String()+"end"+want.String()+"end")
	exchange(t, f.dial("HELD"), "send\n", want.String())
}

// flood sends until the connection ends.
func flood(c *extension.Client) {
	for message := make([]byte, 1000); c.Send(message) == nil; {
	}
}

func TestUnsentJobIsNotAccepted(t *testing.T) {
	t.Parallel()
	outcomes := make(chan string, 1)
	f := start(t, "ringlog.connections.stall.timeout.ms=1000", lines(func(ctx context.Context, c *extension.Client, _ string, _ *bufio.Writer) {
		job := fetchJob(ctx, c)
		flood(c) // the client does not read, so it is closed
		ctx = context.WithoutCancel(ctx)
		results, err := c.Acknowledge(ctx, "g", "t", extension.Acknowledgement{Receipt: job.Receipt, Outcome: extension.Accept})
		_, trimmed := c.Trim(ctx, "t", 0, 1)
		outcomes <- fmt.Sprint(codeOf(errors.Join(append(results, err)...)), " ", codeOf(c.Commit(ctx, "c", "t", extension.Position{Offset: 1})), " ", codeOf(trimmed))
	}))
	must(f.log.Append(f.ctx, "t", 0, extension.Record{}))
	must(io.WriteString(f.dial("HELD"), "\n"))
	select {
	case got := <-outcomes:
		if got != "unavailable unavailable unavailable" {
			t.Fatalf("Acknowledge, Commit and Trim: %s", got)
		}
	case <-f.ctx.Done():
		t.Fatal("a client that does not read was not closed")
	}
	if deliveries := fetchJob(f.ctx, f.log).DeliveryCount; deliveries != 1 {
		t.Errorf("the next worker got delivery %d", deliveries)
	}
}

func TestGoFromAnyGoroutine(t *testing.T) {
	t.Parallel()
	f, conn := serveLines(t, func(ctx context.Context, c *extension.Client, _ string, _ *bufio.Writer) {
		go c.Go(func(context.Context) {
			c.Go(func(context.Context) { panic("planted") })
		})
		<-ctx.Done() // neither waits for the handler
	})
	must(io.WriteString(conn, "\n"))
	must(io.ReadAll(conn))
	await(f.ctx, func() bool { return f.metric("kafka_panics_total") == 1 })
}

func TestReadOnAnotherGoroutineSeesEarlierAppends(t *testing.T) {
	t.Parallel()
	_, conn := serveLines(t, func(ctx context.Context, c *extension.Client, _ string, out *bufio.Writer) {
		c.AppendThen("t", 0, nil, extension.Record{})
		counted := make(chan int)
		go func() { counted <- len(readAll(ctx, c, extension.ReadRequest{Topic: "t"})) }()
		fmt.Fprintln(out, <-counted)
	})
	exchange(t, conn, "\n\n", "1\n2\n")
}

func TestCommitOnAnotherGoroutineSeesEarlierAppends(t *testing.T) {
	t.Parallel()
	_, conn := serveLines(t, func(ctx context.Context, c *extension.Client, _ string, out *bufio.Writer) {
		c.AppendThen("t", 0, nil, extension.Record{})
		committed := make(chan error)
		go func() { committed <- c.Commit(ctx, "g", "t", extension.Position{Offset: 1}) }()
		fmt.Fprintln(out, <-committed)
	})
	exchange(t, conn, "\n", "<nil>\n")
}

func TestInputIsGivenUpOnlyAfterEarlierAppends(t *testing.T) {
	t.Parallel()
	for _, operation := range []string{"accept", "reject", "commit", "trim"} {
		t.Run(operation, func(t *testing.T) {
			t.Parallel()
			logs := make(chan extension.Log, 1)
			f, conn := serveLines(t, func(ctx context.Context, c *extension.Client, _ string, out *bufio.Writer) {
				log := <-logs // unlike c, it does not wait for the append
				ack := extension.Acknowledgement{Receipt: fetchJob(ctx, c).Receipt, Outcome: extension.Accept}
				check(c.Commit(ctx, "c", "t", extension.Position{})) // the first commit is slow
				c.AppendThen("output", 0, nil, extension.Record{})
				done := make(chan error)
				go func() {
					var results []error
					var err error
					switch operation {
					case "reject":
						ack.Outcome = extension.Reject
						fallthrough
					case "accept":
						results, err = c.Acknowledge(ctx, "g", "t", ack)
					case "commit":
						err = c.Commit(ctx, "c", "t", extension.Position{Offset: 1})
					case "trim":
						_, err = c.Trim(ctx, "t", 0, 1)
					}
					done <- errors.Join(append(results, err)...)
				}()
				err := <-done
				_, end, readErr := log.Offsets(ctx, "output", 0)
				fmt.Fprintln(out, end, errors.Join(err, readErr))
			})
			logs <- f.log
			must(f.log.Append(f.ctx, "t", 0, extension.Record{}))
			exchange(t, conn, "\n", "1 <nil>\n")
		})
	}
}

// fetchJob waits for the next job of the queue g in the topic t.
func fetchJob(ctx context.Context, log extension.Log) (job extension.Job) {
	check(log.FetchJobs(ctx, extension.JobRequest{Group: "g", Topic: "t", JobsMax: 1, Wait: patience}, func(j extension.Job) error {
		job = j
		return nil
	}))
	return job
}

func TestUnsentJobIsGivenBackAtAnotherNodeWithAnEndedContext(t *testing.T) {
	t.Parallel()
	outcomes := make(chan error, 1)
	request := extension.JobRequest{Group: "g", Topic: "t", JobsMax: 1, Wait: patience}
	settings := map[string]string{"ringlog.connections.stall.timeout.ms": "1000"}
	cluster := servertest.Start(t, servertest.Options{Nodes: 3, Settings: settings, Frontends: []extension.Frontend{
		lines(func(ctx context.Context, c *extension.Client, _ string, _ *bufio.Writer) {
			ack := extension.Acknowledgement{Outcome: extension.Accept}
			check(c.FetchJobs(ctx, request, func(job extension.Job) error { ack.Receipt = job.Receipt; return nil }))
			flood(c) // the client does not read, so it is closed
			<-ctx.Done()
			results, err := c.Acknowledge(ctx, "g", "t", ack)
			outcomes <- errors.Join(append(results, err)...)
		})}})
	ctx := t.Context()
	check(cluster.Server(1).Log().CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 1, ReplicationFactor: 1}))
	node := cluster.Server(int(must(cluster.Server(1).Log().Partitions(ctx, "t"))[0].Leader)%3 + 1)
	must(node.Log().Append(ctx, "t", 0, extension.Record{}))
	conn := must(net.Dial("tcp", node.FrontendAddr("HELD").String()))
	defer conn.Close()
	must(io.WriteString(conn, "\n"))
	if err := <-outcomes; err == nil || !strings.Contains(err.Error(), "before the client received earlier messages") {
		t.Errorf("Acknowledge: %v", err)
	}
}

func TestOfflinePartitionStopsNoSubscription(t *testing.T) {
	t.Parallel()
	appended := make(chan struct{})
	cluster := servertest.Start(t, servertest.Options{Nodes: 3, Frontends: []extension.Frontend{
		lines(func(ctx context.Context, c *extension.Client, _ string, _ *bufio.Writer) {
			c.AppendThen("down", 0, writeOutcome, extension.Record{})
			c.AppendThen("up", 0, func(*bufio.Writer, []extension.Position, error) { close(appended) }, extension.Record{})
			go c.Go(func(context.Context) { // with the handler's context, as a subscription may have
				must(c.Topics(ctx))
				must(c.Partitions(ctx, "other"))
				must(c.Await(ctx, time.Hour, extension.Cursor{Topic: "up"}))
				check(c.Read(ctx, extension.ReadRequest{Topic: "up", Wait: time.Hour}, func(page extension.Page) error {
					return c.Send(page.Records[0].Value)
				}))
			})
		})}})
	ctx := t.Context()
	check(cluster.Server(1).Log().CreateTopic(ctx, "down", extension.TopicConfig{Partitions: 1, ReplicationFactor: 1}))
	stopped := int(must(cluster.Server(1).Log().Partitions(ctx, "down"))[0].Leader)
	node := cluster.Server(stopped%3 + 1)
	for _, topic := range []string{"up", "other"} {
		must(node.Log().Append(ctx, topic, 0, extension.Record{Value: []byte("record")}))
	}
	cluster.Stop(stopped)
	conn := must(net.Dial("tcp", node.FrontendAddr("HELD").String()))
	defer conn.Close()
	check(conn.SetDeadline(time.Now().Add(patience)))
	exchange(t, conn, "\n", "record")
	select {
	case <-appended:
		t.Error("the subscription waited for the appends")
	default:
	}
}

func TestQueueStartsAtTheEnd(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	fetch := func(group string, atEnd bool, wait time.Duration) (offsets []int64) {
		check(f.log.FetchJobs(f.ctx, extension.JobRequest{Group: group, Topic: "jobs", JobsMax: 1, Wait: wait, StartAtEnd: atEnd}, func(job extension.Job) error {
			offsets = append(offsets, job.Offset)
			return nil
		}))
		return offsets
	}
	must(f.log.Append(f.ctx, "jobs", 0, extension.Record{}, extension.Record{}))
	got := fmt.Sprint(fetch("new", true, 0), fetch("old", false, patience))
	f.expect(`200 {"jobs":[]`, queue+"fetch?start=latest&max_wait_ms=0", "")
	f.expect(failure(400, "invalid"), queue+"fetch?start=7", "")
	must(f.log.Append(f.ctx, "jobs", 0, extension.Record{}))
	// Only the first worker chooses.
	got += fmt.Sprint(fetch("new", false, patience), fetch("old", true, patience), fetch("workers", false, patience))
	if want := "[] [0][2] [1] [2]"; got != want {
		t.Errorf("got offsets %s, want %s", got, want)
	}
}
