package extensiontest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"
	"weak"

	"ringlog/extension"
)

type lineHandler func(ctx context.Context, c *extension.Client, line string, out *bufio.Writer)

// lines returns the frontend HELD, which calls handle for each line.
func lines(handle lineHandler) extension.Frontend {
	return extension.Frontend{Name: "HELD", Addr: "127.0.0.1:0", Protocol: extension.Pipelined(
		extension.Framing{Delimiter: "\n"}, func(c *extension.Client) extension.Handler {
			return func(ctx context.Context, line []byte, out *bufio.Writer) error {
				handle(ctx, c, string(line), out)
				return nil
			}
		})}
}

// serveLines starts a broker with the topic t, and connects to lines(handle).
func serveLines(t *testing.T, handle lineHandler) (*fixture, net.Conn) {
	f := start(t, "", lines(handle))
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{Partitions: 1}))
	return f, f.dial("HELD")
}

func writeOutcome(out *bufio.Writer, stored []extension.Position, err error) {
	fmt.Fprintln(out, stored, codeOf(err))
}

func TestCloseStoresEarlierAppends(t *testing.T) {
	t.Parallel()
	f, conn := serveLines(t, func(_ context.Context, c *extension.Client, line string, _ *bufio.Writer) {
		c.AppendThen("t", 0, writeOutcome, extension.Record{Value: []byte(line)})
		c.Close(io.EOF)
	})
	must(io.WriteString(conn, "0\n"))
	_, _ = io.Copy(io.Discard, conn)
	expectCounting(t, f.log, 1, "t")
}

func TestFlushSendsWhatPrecedesAnAppendOrAGoroutine(t *testing.T) {
	t.Parallel()
	started := make(chan struct{})
	_, conn := serveLines(t, func(ctx context.Context, c *extension.Client, _ string, out *bufio.Writer) {
		fmt.Fprint(out, "stored ")
		c.AppendThen("t", 0, writeOutcome, extension.Record{})
		check(out.Flush())
		c.Go(func(context.Context) { close(started) })
		check(out.Flush())
		select {
		case <-started:
			fmt.Fprintln(out, "started")
		case <-ctx.Done():
		}
	})
	exchange(t, conn, "\n", "stored [{0 0}] ok\nstarted\n")
}

func TestLongHandlerDoesNotRetainStoredRecords(t *testing.T) {
	t.Parallel()
	_, conn := serveLines(t, func(ctx context.Context, c *extension.Client, _ string, out *bufio.Writer) {
		value := make([]byte, 100_000)
		retained := weak.Make(&value[0])
		c.AppendThen("t", 0, writeOutcome, extension.Record{Value: value})
		must(c.Topics(ctx)) // waits for the append
		runtime.GC()
		fmt.Fprintln(out, "freed", retained.Value() == nil)
	})
	exchange(t, conn, "\n", "[{0 0}] ok\nfreed true\n")
}
