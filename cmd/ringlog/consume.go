package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/goheap"
)

const readCommitted, readUncommitted = "read_committed", "read_uncommitted"

// consumeFlags are what `ringlog consume` is told.
type consumeFlags struct {
	protocolFlags
	searchFlags
	partitions               []int32
	from, until              string
	count                    int64
	keyDelimiter             string
	group, format            string
	queue, ack               string
	readerTimeout            time.Duration
	exec                     string
	postponeDelay            time.Duration
	execGiven, postponeGiven bool
	// fromGiven and isolationGiven say that a flag or a client setting has replaced the default.
	fromGiven, isolationGiven bool
}

func newConsume(app *application) *cobra.Command {
	var f consumeFlags
	command := &cobra.Command{
		Use:   "consume TOPIC...",
		Short: "Print records to standard output",
		Long: `Print records, one per line, until --until or --count is reached or the command
is interrupted. An interrupt exits with 0, or with 130 if --until or --count was
not reached. --until names the first record that is not printed. If a leader
cannot confirm its end, consume prints what is readable and then fails. If a
topic is deleted, it exits with 4; a queue warns and waits for the topic. With
--until or --count, it gives up on a leader that keeps failing for --timeout.

` + positionHelp + `

The end is fixed when consume starts. Unless --isolation is read_uncommitted, it
leaves out aborted transactions and waits for the open ones below the end. It
fails if one outlasts its timeout. It also waits for a time in the future.

With --group it joins a consumer group, resumes at the committed offsets and
commits what it has printed. --from then applies only to partitions without an
offset, and is committed at once. --until waits for the whole group to reach the
position. If records were deleted before the group read them, consume names them,
moves the group past them and exits with 4: at its end, or at once if it has none.

With --queue it works in a share group and accepts what it has printed. --until
end then waits until the queue has no unfinished record. --ack reject makes the
printed records dead instead. --ack release --count 1 fails one, which uses up
one of its attempts. Records that were not printed go back without using one.

` + execHelp + `

For a group or queue, a record counts as printed once it has been read from the
pipe, or fsynced if the output is a file. consume fails if the reader exits early
or stalls. On FreeBSD, a write to the pipe counts.

group.id, isolation.level and auto.offset.reset in --command-config or -X stand
for --group, --isolation and --from.

` + formatHelp + `

` + searchHelp,
		Example: `  ringlog consume orders --until end
  ringlog consume orders payments --group billing
  ringlog consume emails --queue mailer --exec ./send-email
  ringlog consume orders --from 7d --format '%p %o %k %v\n'
  ringlog consume orders --from -10 --until end --partition 0
  ringlog consume orders --until end --search refunded
  ringlog consume orders --filter 'value.total >= 100' --schema-registry http://registry:8081
  ringlog consume orders --from 1h --json | jq .value`,
		Args: atLeastOne("TOPIC"),
	}
	app.clientFlags(command)
	f.addProtocolFlags(command)
	f.addSearchFlags(command)
	flags := command.Flags()
	flags.Int32SliceVarP(&f.partitions, "partition", "p", nil, "`number` of a partition to read, all without it; may be repeated")
	flags.StringVarP(&f.from, "from", "f", "beginning", "`position` of the first record")
	flags.StringVarP(&f.until, "until", "u", "", "`position` to stop at; without it consume waits for more")
	flags.Int64VarP(&f.count, "count", "n", 0, "stop after this many `records`; 0 is no limit")
	flags.StringVarP(&f.keyDelimiter, "key-delimiter", "k", "", "print the key and this `text` before each value")
	flags.StringVarP(&f.group, "group", "g", "", "consumer `group` to join and commit offsets for")
	flags.StringVar(&f.queue, "queue", "", "share `group` to take records from as a worker")
	flags.StringVar(&f.ack, "ack", ackAccept, "`verdict` on the records printed with --queue: accept, release or reject")
	flags.StringVar(&f.exec, "exec", "", "with --queue, shell `command` that gets each job on its standard input, and whose exit code decides")
	flags.DurationVar(&f.postponeDelay, "postpone-delay", 10*time.Second, "with --exec, how long a job waits after exit code 75")
	flags.DurationVar(&f.readerTimeout, "reader-timeout", 0, "with --group or --queue, how long the reader of a pipe may read nothing (default 30s before its first read, then 5m)")
	flags.StringVar(&f.format, "format", "", "output `template` for each record, or json")
	flags.StringVar(&f.isolation, "isolation", readCommitted, "isolation `level`; read_uncommitted also prints open and aborted transactions")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		f.fromGiven, f.isolationGiven = flags.Changed("from"), flags.Changed("isolation")
		f.execGiven, f.postponeGiven = flags.Changed("exec"), flags.Changed("postpone-delay")
		return app.consume(ctx, arguments, f)
	})
	return command
}

func (app *application) consume(ctx context.Context, topics []string, f consumeFlags) error {
	defer runtime.KeepAlive(goheap.TakeBallast()) // every record becomes garbage
	from, until, err := app.consumeRange(f)
	if err != nil {
		return err
	}
	if f.isolation != readCommitted && f.isolation != readUncommitted {
		return usageErrorf("--isolation %q is not %s or %s", f.isolation, readCommitted, readUncommitted)
	}
	if f.count < 0 {
		return usageErrorf("--count %d is negative", f.count)
	}
	if f.readerTimeout < 0 {
		return usageErrorf("--reader-timeout %s is negative", f.readerTimeout)
	}
	if f.group != "" && len(f.partitions) > 0 {
		return usageErrorf("--partition cannot be used with --group, which assigns the partitions")
	}
	if err := cmp.Or(f.checkAck(), f.checkExec()); err != nil {
		return err
	}
	c := consumeRun{consumeFlags: f, poller: poller{app: app, hasEnd: f.until != "" || f.count > 0}}
	ctx, release, err := c.openOutput(ctx)
	if err != nil {
		return err
	}
	defer release()
	if f.execGiven {
		c.useRunner()
	}
	if c.write, err = app.formatWriter(c.output, f); err != nil {
		return err
	}
	if err := c.prepareSearch(); err != nil {
		return err
	}
	switch {
	case f.queue != "":
		err = c.runQueue(ctx, topics, until)
	case f.useKafka():
		err = c.run(ctx, topics, from, until)
	default:
		err = explainNative(c.runNative(ctx, topics, from, until))
	}
	if errors.Is(err, errOutputBlocked) {
		return err
	}
	c.reportTypeErrors()
	return cmp.Or(c.explainEnd(ctx, err), c.searchFailure(), c.gapFailure(), c.incompleteOutput(from))
}

// formatWriter is recordWriter with support for --format.
func (app *application) formatWriter(output *bufio.Writer, f consumeFlags) (func(*kgo.Record) error, error) {
	switch {
	case f.format == "" || f.format == "json":
		app.json = app.json || f.format == "json"
		return app.recordWriter(output, unescape(f.keyDelimiter)), nil
	case app.json || f.keyDelimiter != "":
		return nil, usageErrorf("--format cannot be used with --json or --key-delimiter")
	case !strings.Contains(f.format, "%"):
		return nil, usageErrorf(`--format %q has no field; try '%%k %%v\n' or json`, f.format)
	}
	return app.templateWriter(output, f)
}

// recordWriter returns the function that prints one record in the form asked
// for.
func (app *application) recordWriter(output *bufio.Writer, keyDelimiter string) func(*kgo.Record) error {
	if app.json {
		return newJSONPrinter(output).print
	}
	return func(record *kgo.Record) error {
		if keyDelimiter != "" {
			output.Write(record.Key)
			output.WriteString(keyDelimiter)
		}
		output.Write(record.Value)
		return output.WriteByte('\n') // bufio keeps the first error
	}
}
