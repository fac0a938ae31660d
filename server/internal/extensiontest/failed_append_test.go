package extensiontest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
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
