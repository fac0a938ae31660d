package extensiontest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"strings"
	"testing"

	"ringlog/extension"
	"ringlog/server/servertest"
)

// failAppend appends to a partition that the topic t does not have.
func failAppend(c *extension.Client) {
	c.AppendThen("t", 7, func(*bufio.Writer, []extension.Position, error) {}, extension.Record{Value: []byte("output")})
}

func tryAccept(ctx context.Context, c *extension.Client, job extension.Job) error {
	results, err := c.Acknowledge(ctx, "g", "t", extension.Acknowledgement{Receipt: job.Receipt, Outcome: extension.Accept})
	return errors.Join(append(results, err)...)
}

// giveUpInput accepts a job, commits and trims, and returns a line with the outcomes.
func giveUpInput(ctx context.Context, c *extension.Client, job extension.Job) string {
	accepted := tryAccept(ctx, c, job)
	committed := c.Commit(ctx, "c", "t", extension.Position{Offset: 1})
	_, trimmed := c.Trim(ctx, "t", 0, 1)
	return fmt.Sprintln(codeOf(accepted), codeOf(committed), codeOf(trimmed))
}

func TestFailedAppendKeepsItsInput(t *testing.T) {
	t.Parallel()
	const blocked, passed = "unavailable unavailable unavailable\n", "ok ok ok\n"
	for _, c := range []struct {
		name string
		// Each exchange is sent after the responses to the one before. A request is a list of actions.
		exchanges [][2]string
		// delivery is the count of the job's next delivery, or 0 if it is accepted.
		delivery int
	}{
		{"same request", [][2]string{{"fetch fail finish\n", blocked}}, 2},
		{"after a flush", [][2]string{{"fetch fail flush finish\n", blocked}}, 1},
		{"goroutine of the request", [][2]string{{"fetch fail go\n", blocked}}, 1},
		{"goroutine that the request starts first", [][2]string{{"fetch go fail\n", blocked}}, 1},
		{"pipelined request", [][2]string{{"fetch fail flush\nfinish\n", blocked}}, 1},
		{"after another append", [][2]string{{"fetch fail flush other finish\n", blocked}}, 1},
		{"after the response", [][2]string{{"fetch fail say\n", "said\n"}, {"finish\n", passed}}, 0},
		{"after a retry", [][2]string{{"fetch fail flush retry finish\n", passed}}, 0},
		{"job that is fetched later", [][2]string{{"fail flush fetch finish\n", "ok unavailable unavailable\n"}}, 0},
		{"goroutine of a later request", [][2]string{{"fetch fail say\n", "said\n"}, {"go\n", passed}}, 0},
		{"worker", [][2]string{{"worker fetch say\n", "said\n"}, {"fail say\n", "said\n"}, {"other say\n", "said\n"}, {"hand\n", "unavailable\n"}}, 1},
		{"worker of the request", [][2]string{{"fetch fail worker say\n", "said\n"}, {"hand\n", "unavailable\n"}}, 1},
		{"worker after a second failure", [][2]string{{"fetch fail say\n", "said\n"}, {"worker say\n", "said\n"}, {"fail say\n", "said\n"}, {"hand\n", "unavailable\n"}}, 1},
		{"worker without a failure", [][2]string{{"worker fetch say\n", "said\n"}, {"hand\n", "ok\n"}}, 0},
		{"worker after retries", [][2]string{{"worker fetch fail say\n", "said\n"}, {"fail say\n", "said\n"}, {"retry hand\n", "ok\n"}}, 0},
		{"worker with a later job", [][2]string{{"worker fail say\n", "said\n"}, {"fetch hand\n", "ok\n"}}, 0},
		{"subscription without a response", [][2]string{{"subscribe\nsay\n", "said\n"}, {"fail wake\n", "ok\n"}}, 0},
		{"earlier subscription", [][2]string{{"subscribe say\n", "said\n"}, {"fail wake\n", "ok\n"}}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var job extension.Job
			wake, committed := make(chan struct{}), make(chan error)
			jobs, accepted := make(chan extension.Job), make(chan error)
			f, conn := serveLines(t, func(ctx context.Context, c *extension.Client, line string, out *bufio.Writer) {
				for action := range strings.FieldsSeq(line) {
					switch action {
					case "fetch":
						job = fetchJob(ctx, c)
					case "worker":
						c.Go(func(ctx context.Context) { accepted <- tryAccept(ctx, c, <-jobs) })
					case "hand":
						jobs <- job
						fmt.Fprintln(out, codeOf(<-accepted))
					case "fail":
						failAppend(c)
					case "flush":
						check(out.Flush())
					case "say":
						fmt.Fprintln(out, "said")
					case "retry":
						must(c.Append(ctx, "t", 0, extension.Record{Value: []byte("output")}))
					case "other":
						must(c.Append(ctx, "other", 0, extension.Record{Value: []byte("output")}))
					case "finish":
						fmt.Fprint(out, giveUpInput(ctx, c, job))
					case "go":
						c.Go(func(ctx context.Context) { check(c.Send([]byte(giveUpInput(ctx, c, job)))) })
					case "subscribe":
						c.Go(func(ctx context.Context) {
							<-wake
							committed <- c.Commit(ctx, "c", "t", extension.Position{Offset: 1})
						})
					case "wake":
						close(wake)
						fmt.Fprintln(out, codeOf(<-committed))
					}
				}
			})
			must(f.log.Append(f.ctx, "t", 0, extension.Record{}))
			responses := bufio.NewReader(conn)
			for _, e := range c.exchanges {
				must(fmt.Fprint(conn, e[0]))
				if got := must(responses.ReadString('\n')); got != e[1] {
					t.Fatalf("%q: got %q, want %q", e[0], got, e[1])
				}
			}
			if c.delivery == 0 {
				return
			}
			if got := fetchJob(f.ctx, f.log).DeliveryCount; got != c.delivery {
				t.Errorf("the next worker got delivery %d, want %d", got, c.delivery)
			}
		})
	}
}

// The job is fetched on one connection and finished on another, at a node that does not lead its partition.
func TestWorkerKeepsTheJobOfAFailedAppendAtAnotherNode(t *testing.T) {
	t.Parallel()
	jobs, reported, accepted := make(chan extension.Job, 1), make(chan struct{}), make(chan error)
	cluster := servertest.Start(t, servertest.Options{Nodes: 3, Frontends: []extension.Frontend{
		lines(func(ctx context.Context, c *extension.Client, line string, out *bufio.Writer) {
			if line == "fetch" {
				jobs <- fetchJob(ctx, c)
			} else {
				c.Go(func(ctx context.Context) {
					<-reported
					for job := <-jobs; ; job = fetchJob(ctx, c) {
						err := tryAccept(ctx, c, job)
						if accepted <- err; !errors.Is(err, extension.ErrUnavailable) {
							return
						}
					}
				})
				failAppend(c)
			}
			fmt.Fprintln(out, "done")
		})}})
	ctx := t.Context()
	check(cluster.Server(1).Log().CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 1, ReplicationFactor: 1}))
	node := cluster.Server(int(must(cluster.Server(1).Log().Partitions(ctx, "t"))[0].Leader)%3 + 1)
	must(node.Log().Append(ctx, "t", 0, extension.Record{}))
	for _, request := range []string{"fetch", "finish"} {
		conn := must(net.Dial("tcp", node.FrontendAddr("HELD").String()))
		defer conn.Close()
		must(fmt.Fprintln(conn, request))
		must(bufio.NewReader(conn).ReadString('\n'))
	}
	close(reported)
	err := <-accepted
	if !errors.Is(err, extension.ErrUnavailable) {
		t.Fatalf("the acceptance after the failure: %v", err)
	}
	for errors.Is(err, extension.ErrUnavailable) { // a slow request can make the leader take a later delivery for an earlier one
		err = <-accepted
	}
	check(err)
}

// The committer is started by the first request, like a loop that commits the latest position now and then.
func TestBackgroundCommitKeepsTheInputOfAFailedAppend(t *testing.T) {
	t.Parallel()
	const blocked, passed = "unavailable unavailable unavailable unavailable\n", "ok ok ok ok\n"
	for _, c := range []struct {
		name string
		// Each request is sent after the response to the one before. The digit of an action is an offset.
		requests []string
		want     string
	}{
		{"Read", []string{"read0 fail", "hand1"}, blocked},
		{"Subscribe", []string{"subscribe0 fail", "hand1"}, blocked},
		{"Records", []string{"records0 fail", "hand1"}, blocked},
		{"Pages", []string{"pages0 fail", "hand1"}, blocked},
		{"in the same request", []string{"read0 fail hand1"}, blocked},
		{"position of a later write", []string{"read0 fail", "read1 write", "hand2"}, blocked},
		{"another write of the request", []string{"read0 fail flush write", "hand1"}, blocked},
		{"only the second read", []string{"read0 read1 fail", "hand1"}, blocked},
		{"read again without a write", []string{"read0 fail", "read0", "hand1"}, blocked},
		{"partly processed again", []string{"read0 read1 fail", "read0 write", "hand2"}, blocked},
		{"one retry of two equal writes", []string{"read0 fail", "read1 fail", "retry", "hand2"}, blocked},
		{"retry that has not ended", []string{"read0 read1 fail", "read0 read1 write hand2"}, blocked},
		{"retry that fails again", []string{"read0 read1 fail", "read0 read1 write flush fail", "hand2"}, blocked},
		{"partly committed by the handler", []string{"read0 read1 fail", "finish1", "hand2"}, blocked},
		{"committed by the handler", []string{"read0 fail", "finish1", "hand2"}, passed},
		{"processed again with Append", []string{"read0 fail", "read0 append", "hand1"}, passed},
		{"up to the input", []string{"read1 fail", "hand1"}, passed},
		{"after a retry", []string{"read0 fail", "retry", "hand1"}, passed},
		{"two retries of two equal writes", []string{"read0 fail", "read1 fail", "retry", "write", "retry", "hand2"}, passed},
		{"one retry after two failures with the same input", []string{"read0 fail", "read0 fail", "retry", "hand1"}, passed},
		{"processed again without a deleted record", []string{"read0 read1 fail", "delete1", "earliest write", "hand2"}, passed},
		{"followed again without a deleted record", []string{"read0 read1 fail", "delete1", "records0 write", "hand2"}, passed},
		{"processed again", []string{"read0 read1 fail", "read0 write", "read1 write", "hand2"}, passed},
		{"unrelated failure", []string{"read0 write", "fail", "hand1"}, passed},
		{"later handler", []string{"read0 fail", "finish1"}, passed},
		{"committer of a later request", []string{"read0 fail", "committer", "hand1"}, passed},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			giveUp := func(ctx context.Context, c *extension.Client, offset int64) string {
				cursor := extension.Cursor{Topic: "t", Offset: offset}
				committed := c.Commit(ctx, "c", "t", extension.Position{Offset: offset})
				committedCursor := c.CommitCursors(ctx, "c", cursor)
				_, trimmedCursor := c.TrimCursor(ctx, cursor)
				_, trimmed := c.Trim(ctx, "t", 0, offset)
				return fmt.Sprintln(codeOf(committed), codeOf(committedCursor), codeOf(trimmedCursor), codeOf(trimmed))
			}
			var positions chan int64
			outcomes := make(chan string)
			f, conn := serveLines(t, func(ctx context.Context, c *extension.Client, line string, out *bufio.Writer) {
				response := "done\n"
				for action := range strings.FieldsSeq(line) {
					offset := int64(action[len(action)-1] - '0')
					selection := extension.Selection{Cursors: []extension.Cursor{{Topic: "t", Offset: offset}}}
					switch strings.TrimRight(action, "012") {
					case "committer":
						handed := make(chan int64)
						positions = handed
						c.Go(func(ctx context.Context) {
							select {
							case offset := <-handed:
								outcomes <- giveUp(ctx, c, offset)
							case <-ctx.Done():
							}
						})
					case "read":
						check(c.Read(ctx, extension.ReadRequest{Topic: "t", Offset: offset, RecordsMax: 1}, func(extension.Page) error { return nil }))
					case "earliest":
						check(c.Read(ctx, extension.ReadRequest{Topic: "t", Offset: extension.Earliest}, func(extension.Page) error { return nil }))
					case "append":
						must(c.Append(ctx, "other", 0, extension.Record{Value: []byte("another output")}))
					case "subscribe":
						takeFirst(c.Subscribe(ctx, "t", 0, offset))
					case "records":
						takeFirst(must(c.Follow(ctx, selection)).Records(ctx))
					case "pages":
						takeFirst(must(c.Follow(ctx, selection)).Pages(ctx))
					case "fail":
						failAppend(c)
					case "flush":
						check(out.Flush())
					case "write":
						c.AppendThen("other", 0, nil, extension.Record{Value: []byte("another output")})
					case "retry":
						must(c.Append(ctx, "t", 0, extension.Record{Value: []byte("output")}))
					case "hand":
						positions <- offset
						response = <-outcomes
					case "finish":
						response = giveUp(ctx, c, offset)
					}
				}
				fmt.Fprint(out, response)
			})
			must(f.log.Append(f.ctx, "t", 0, extension.Record{}, extension.Record{}))
			responses := bufio.NewReader(conn)
			var got string
			for _, request := range append([]string{"committer"}, c.requests...) {
				if request == "delete1" {
					must(f.log.Trim(f.ctx, "t", 0, 1))
					continue
				}
				must(fmt.Fprintln(conn, request))
				got = must(responses.ReadString('\n'))
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func takeFirst[T any](items iter.Seq2[T, error]) {
	for _, err := range items {
		if !errors.Is(err, extension.ErrOutOfRange) {
			check(err)
			return
		}
	}
	takeFirst(items) // the next loop of a subscription goes on after the deleted records
}
