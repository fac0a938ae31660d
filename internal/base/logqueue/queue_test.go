package logqueue

import (
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func text(output io.Writer) slog.Handler {
	return slog.NewTextHandler(output, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
			return slog.Attr{}
		}
		return a
	}})
}

// heldOutput takes no line until resume is closed.
type heldOutput struct {
	resume chan struct{}
	err    error
	lines  []string
}

func (o *heldOutput) Write(line []byte) (int, error) {
	if <-o.resume; o.err != nil {
		return 0, o.err
	}
	o.lines = append(o.lines, strings.TrimSpace(string(line)))
	return len(line), nil
}

func withHeldOutput(t *testing.T, test func(*testing.T, *Queue, *heldOutput)) {
	synctest.Test(t, func(t *testing.T) {
		output := &heldOutput{resume: make(chan struct{})}
		q := New(output, text)
		defer q.Close()
		test(t, q, output)
	})
}

func notice(count int) string {
	return fmt.Sprint(`msg="log lines dropped because the output was blocked or failed" withheld=`, count)
}

func TestAFloodDisplacesOnlyTheOldestOfItsClass(t *testing.T) {
	withHeldOutput(t, func(t *testing.T, q *Queue, output *heldOutput) {
		const lost, lineBytes = 7, 1 << 10
		padded := func(i int) string { return fmt.Sprintf("%0*d", lineBytes-len("msg=\n"), i) }
		log, began := q.Logger(), time.Now()
		log.Info("first")
		synctest.Wait() // it is being written
		log.With("shard", 1).Error("cause")
		q.KeptLogger().Info("kept")
		want := []string{"msg=first", notice(lost), "msg=cause shard=1", "msg=kept"}
		for i := range bytesMax[classOrdinary]/lineBytes + lost {
			if log.Info(padded(i)); i >= lost {
				want = append(want, "msg="+padded(i))
			}
		}
		fmt.Fprintln(q.ErrorWriter(), "last")
		if time.Since(began) > 0 || q.Dropped() != lost {
			t.Errorf("logging waited %v and dropped %d lines", time.Since(began), q.Dropped())
		}
		close(output.resume)
		if q.Close(); !slices.Equal(output.lines, append(want, "last")) {
			t.Errorf("%d lines, want %d, beginning %.80q", len(output.lines), len(want)+1, output.lines[:5])
		}
	})
}

func TestWaitsEndAtTheirLimit(t *testing.T) {
	withHeldOutput(t, func(t *testing.T, q *Queue, output *heldOutput) {
		began := time.Now()
		if q.Logger().Info("line"); q.Stalled() || q.Flush(time.Minute) || !q.Stalled() {
			t.Error("the queue is not stalled exactly after a failed flush")
		}
		if q.Close(); time.Since(began) != time.Minute+ExitWait {
			t.Errorf("waited %v", time.Since(began))
		}
		close(output.resume)
		if synctest.Wait(); q.Stalled() {
			t.Error("still stalled after the output recovered")
		}
	})
}

func TestFailedWritesAreReportedAfterRecovery(t *testing.T) {
	withHeldOutput(t, func(t *testing.T, q *Queue, output *heldOutput) {
		close(output.resume)
		for _, output.err = range []error{syscall.ENOSPC, syscall.ENOSPC, nil, syscall.ENOSPC, nil} {
			if q.Logger().Info("line"); !q.Flush(time.Minute) {
				t.Fatal("a failed write stalls the queue")
			}
		}
		if want := []string{"msg=line", notice(2), "msg=line", notice(1)}; !slices.Equal(output.lines, want) {
			t.Errorf("%q, want %q", output.lines, want)
		}
	})
}

func TestOfFindsTheQueueOfADerivedLogger(t *testing.T) {
	q := New(io.Discard, text)
	defer q.Close()
	if Of(q.Logger().With("a", 1).WithGroup("b")) != q || Of(slog.Default()) != nil {
		t.Error("wrong queue")
	}
}
