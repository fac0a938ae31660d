package extensiontest

// These tests cover what a frontend holds when its connection ends or its code panics.

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"testing"

	"ringlog/extension"
)

// The frontend follows the manual's section on serving queues.
func TestFrontendReleasesTheJobsOfALostConnection(t *testing.T) {
	t.Parallel()
	outcomes := make(chan error, 1)
	f, _ := serveLines(t, func(_ context.Context, c *extension.Client, _ string, _ *bufio.Writer) {
		c.Go(func(ctx context.Context) {
			var held extension.Job
			defer c.Go(func(ctx context.Context) {
				<-ctx.Done()
				results, err := c.Acknowledge(context.WithoutCancel(ctx), "g", "t", extension.Acknowledgement{Receipt: held.Receipt, Outcome: extension.Release})
				outcomes <- errors.Join(append(results, err)...)
			})
			held = fetchJob(ctx, c)
			check(c.Send([]byte("job")))
		})
	})
	must(f.log.Append(f.ctx, "t", 0, extension.Record{}))
	conn := f.dial("HELD")
	exchange(t, conn, "\n", "job")
	check(conn.Close())
	if err := <-outcomes; err != nil {
		t.Fatalf("releasing the job: %v", err)
	}
	if job := fetchJob(f.ctx, f.log); job.DeliveryCount != 2 {
		t.Errorf("fetched %+v", job)
	}
}

func TestPanicReleasesRequestMemory(t *testing.T) {
	t.Parallel()
	reserve := func(ctx context.Context, s extension.Session) {
		must(s.Reserve(ctx, 1<<20))
		panic("planted")
	}
	f := start(t, "",
		lines(func(ctx context.Context, c *extension.Client, line string, _ *bufio.Writer) {
			if line == "reserve" {
				reserve(ctx, c)
			}
			check(c.Read(ctx, extension.ReadRequest{Topic: "t"}, func(extension.Page) error { panic("planted") }))
		}),
		extension.Frontend{Name: "WEB", Addr: "127.0.0.1:0", HTTP: func(_ http.ResponseWriter, r *http.Request, s extension.Session) { reserve(r.Context(), s) }})
	must(f.log.Append(f.ctx, "t", 0, extension.Record{Value: make([]byte, 500_000)}))
	for i, row := range [][2]string{{"HELD", "read\n"}, {"HELD", "reserve\n"}, {"WEB", "GET / HTTP/1.1\r\nHost: x\r\n\r\n"}} {
		conn := f.dial(row[0])
		must(io.WriteString(conn, row[1]))
		_, _ = io.ReadAll(conn) // the connection may be reset
		await(f.ctx, func() bool { return f.metric("kafka_panics_total") == float64(i+1) })
		await(f.ctx, func() bool { return f.metric("kafka_request_memory_in_use_bytes") == 0 })
	}
}
