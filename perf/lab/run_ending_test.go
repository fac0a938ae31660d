package lab

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/perf/ending"
)

func TestFailedConnectionsAreNamed(t *testing.T) {
	for _, test := range []struct {
		err  error
		want ending.Kind
	}{
		{syscall.EMFILE, ending.GeneratorLimit},
		{syscall.ECONNREFUSED, ending.BrokerLost},
		{kerr.SaslAuthenticationFailed, ending.LoginFailed},
		{tls.RecordHeaderError{}, ending.Handshake},
		{io.EOF, ending.Handshake},
	} {
		synctest.Test(t, func(t *testing.T) {
			dial := func(context.Context, string, string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Err: test.err}
			}
			w := defaultWorkload("test")
			w.Protocol = "raw"
			r, err := Run(t.Context(), w, Target{Brokers: []string{"127.0.0.1:1"}, Dial: dial, Timeout: time.Second}, func(string) {})
			if !r.endedBy(test.want) || r.Verdict.Next != r.Ending.Next {
				t.Errorf("%v: got %v, want %s", test.err, err, test.want)
			}
		})
	}
}

func TestDepthIsNotBlamedForAPauseOrAQuota(t *testing.T) {
	busy, idle := Sample{Seconds: 1, Produce: Flow{Totals: Totals{Records: 100}}}, Sample{Seconds: 1}
	for want, r := range map[Limit]Result{
		LimitInFlight: {Series: []Sample{busy, busy}},
		LimitStall:    {Series: []Sample{busy, idle, busy}},
		LimitQuota:    {Disturbance: &ending.Ending{Kind: ending.Quota}},
		LimitFault:    {Disturbance: &ending.Ending{Kind: ending.DiskFull}},
	} {
		r.Workload.Producers = 1
		if got := r.amend(RunVerdict{Outcome: Unpaced, Limit: LimitInFlight}).Limit; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
