package security

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/logqueue"
	"ringlog/meta"
)

func TestABlockedAuditLogHoldsBackOnlyAdministration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := enforcingPort(t, allow(meta.OpDelete, topic, "t"))
		reader, output := io.Pipe()
		queue := logqueue.New(output, func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) })
		p.authority.Audit = &Audit{Logger: queue.Logger()}
		s, _ := p.connectAs("alice")
		expect := func(op meta.Operation, want error, wait time.Duration) {
			t.Helper()
			began := time.Now()
			if err := s.Check(op, topic, "t"); !errors.Is(err, want) || time.Since(began) != wait {
				t.Errorf("%s: %v after %v, want %v after %v", op, err, time.Since(began), want, wait)
			}
		}
		expect(meta.OpRead, denials[topic], 0)
		expect(meta.OpDescribe, nil, 0)
		expect(meta.OpDelete, context.DeadlineExceeded, auditWait)
		expect(meta.OpDelete, context.DeadlineExceeded, 0)
		s.AuditChange(meta.AlterAccess{Quotas: []meta.Quota{{Key: FetchRate}}})
		for range 5 {
			queue.Logger().Info(strings.Repeat("x", 1<<20))
		}

		var log bytes.Buffer
		go func() { _, _ = log.ReadFrom(reader) }()
		synctest.Wait()
		expect(meta.OpDelete, nil, 0)
		queue.Close()
		output.Close()
		synctest.Wait()
		authorized, changed := strings.Count(log.String(), "event=authorized"), strings.Count(log.String(), "event=changed")
		if queue.Dropped() == 0 || authorized != 2 || changed != 1 {
			t.Errorf("%d lines dropped, %d authorized and %d changed entries written", queue.Dropped(), authorized, changed)
		}
	})
}
