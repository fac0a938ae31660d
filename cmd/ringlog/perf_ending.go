package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ringlog/perf"
	"ringlog/perf/ending"
	"ringlog/perf/lab"
	"ringlog/perf/wiretap"
)

const runTimeoutUsage = "fail once a broker has not responded, or has only rejected requests, for this long; raise it to measure through a stall"

var endingCodes = map[ending.Kind]exitCode{
	ending.Interrupted:     exitInterrupted,
	ending.DiskFull:        exitRefused,
	ending.StorageError:    exitRefused,
	ending.TooFewReplicas:  exitRefused,
	ending.TooLarge:        exitRefused,
	ending.NotAuthorized:   exitRefused,
	ending.LoginFailed:     exitRefused,
	ending.Quota:           exitRefused,
	ending.ConnectionLimit: exitRefused,
	ending.Rejected:        exitRefused,
	ending.TopicDeleted:    exitNotFound,
	ending.Handshake:       exitUnreachable,
	ending.BrokerLost:      exitUnreachable,
	ending.NoResponse:      exitUnreachable,
	ending.GeneratorLimit:  exitFailed,
}

// endingFailure is nil unless err is an ending of a known kind.
func endingFailure(err error) *failure {
	if e, ok := errors.AsType[*ending.Ending](err); ok && e.Kind != ending.Other {
		return &failure{cmp.Or(endingCodes[e.Kind], exitFailed), err, e.Next}
	}
	return nil
}

// explained wraps a run of perf produce or perf consume, which must connect through dial, so that it says how it ended.
func (app *application) explained(cluster lab.Target, topic string, kafka bool, run func(ctx context.Context, dial perf.Dialer) (perf.Report, error)) func(context.Context) (perf.Report, error) {
	return func(ctx context.Context) (perf.Report, error) {
		var tap wiretap.Tap
		report, err := run(ctx, tap.Wrap(app.perfDialer(kafka, app.timeout), kafka))
		if err = cmp.Or(err, ctx.Err()); err == nil {
			if d := ending.Disturbance(&tap, report.Started); d != nil {
				report.Conditions = append(report.Conditions, d.DisturbedCondition())
			}
			return report, nil
		}
		e := ending.Explain(ctx, err, &tap, app.timeout, func() bool { return cluster.TopicDeleted(ctx, topic) })
		if e.When = "during setup"; !report.Started.IsZero() {
			e.When, e.SoFar = fmt.Sprintf("after %.1f s", report.Seconds), grouped(float64(report.Records))+" records"
		}
		report.Conditions = append(report.Conditions, e.Condition())
		return report, e
	}
}
