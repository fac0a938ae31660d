package perf

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/perf/watchdog"
)

// Produce runs a load against a Kafka broker. The report is returned beside an
// error too, with what was measured until then; ErrReplies says that the
// broker refused requests.
func Produce(ctx context.Context, options ProduceOptions) (Report, error) {
	options.EnsureDefaults()
	report := Report{Kind: "produce", Parameters: options, Environment: CurrentEnvironment()}
	if err := options.Validate(); err != nil {
		return report, err
	}
	c, err := newCluster(options.Brokers, options.Dial, watchdog.ForPartitions(options.Timeout, options.Partitions))
	if err != nil {
		return report, err
	}
	defer c.close()
	var version int16
	var targets []target
	err = c.within(ctx, func(ctx context.Context) (err error) {
		if version, err = c.version(ctx, kmsg.Produce, produceVersionMin, produceVersionMax); err != nil {
			return err
		}
		if !options.NoCreate {
			if report.Notes, err = c.ensureTopic(ctx, options.Topic, &options.Load, options.ReplicationFactor); err != nil {
				return err
			}
		}
		targets, err = c.settledTargets(ctx, options.Topic)
		return err
	})
	if err != nil {
		return report, err
	}
	report.Setup = options.setup(rawDriver)
	if unproven := options.NoCreate || len(report.Notes) > 0; unproven {
		report.Setup.Durability = ""
	}
	metrics := newMetricsReader(&options)
	if err := metrics.begin(ctx); err != nil {
		return report, err
	}
	count := func(ctx context.Context) (total int64, err error) {
		err = c.within(ctx, func(ctx context.Context) error {
			ends, err := c.offsets(ctx, options.Topic, targets, FromEnd)
			for _, end := range ends {
				total += end
			}
			return err
		})
		return total, err
	}
	err = generateChecked(ctx, &options.Load, &report, count, func() error {
		return generate(ctx, &report, &options.Load, targets, version, options.Topic, options.ServerPID)
	})
	if err != nil {
		return report, err
	}
	err = metrics.end(ctx, &report, options.Acks != 0)
	return report, err
}
