package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/recordline"
	"ringlog/internal/base/goheap"
)

// produceFlags are what `ringlog produce` is told.
type produceFlags struct {
	protocolFlags
	input          string
	key            []byte // nil without --key
	keyDelimiter   string
	emptyAsNull    bool
	headers        []string
	partition      int32
	keepPartitions bool
	acks           string
	codec          string
	batchBytes     int32
	linger         time.Duration
	lingerGiven    bool
	schemas        produceSchemas
	placement      placement
}

// choosesPartitions reports whether every record has its partition before the client gets it.
func (f produceFlags) choosesPartitions() bool {
	return f.partition >= 0 || f.keepPartitions || f.placement.choose != nil
}

func newProduce(app *application) *cobra.Command {
	var f produceFlags
	command := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Send records from standard input",
		Long: `Send records from standard input, one per line, and print their offsets. The
command stops at the first invalid or oversized line and sends nothing after it.

--input json reads the output of consume --json, rpk topic consume and kcat -J:
objects with any of "key", "value", "headers", "timestamp" (RFC 3339 or epoch
milliseconds) and "partition". A key or value that is not a string is sent as
JSON text. Binary data goes into "key_base64" and "value_base64". --input whole
sends all of standard input as one record.

With --schema-registry and --value-subject, each value is JSON and is encoded
with that schema. --key-subject does the same for keys. Blank lines are skipped,
but with --empty-as-null an empty line is a null value.

With --acks all, the default, records are reported once they are durable and are
not duplicated by a broker restart. The topic must exist, regardless of
auto.create.topics.enable.

acks and compression.type in --command-config or -X stand for --acks and --codec.
Keys are placed as by Java clients, unless the setting partitioner names one of
librdkafka's. To send keys, a librdkafka file must have that setting.`,
		Example: `  echo 'order-1:paid' | ringlog produce orders --key-delimiter :
  ringlog produce orders --codec zstd < orders.txt
  ringlog consume orders --until end --json | ringlog produce orders-copy --input json
  ringlog produce pictures --input whole --header type=png < cat.png`,
		Args: exactly("TOPIC"),
	}
	app.clientFlags(command)
	f.addProtocolFlags(command)
	flags := command.Flags()
	flags.StringVar(&f.input, "input", "lines", "input `format`: lines, json or whole")
	flags.Func("key", "`key` for every record that has none", func(key string) error { f.key = []byte(key); return nil })
	flags.StringVarP(&f.keyDelimiter, "key-delimiter", "k", "", "`text` between the key and value of a line, such as : or \\t")
	flags.BoolVarP(&f.emptyAsNull, "empty-as-null", "z", false, "send empty keys and values as null: a null value deletes its key in a compacted topic")
	flags.StringArrayVarP(&f.headers, "header", "H", nil, "header of every record as `name=value`, name:value, or a name alone for a null value; the name ends at the first = or :; may be repeated")
	flags.Int32VarP(&f.partition, "partition", "p", -1, "`number` of the partition to send to; -1 chooses by key, as Kafka's own client does")
	flags.BoolVar(&f.keepPartitions, "keep-partitions", false, `send each record to its own "partition"; needs --input json`)
	flags.StringVarP(&f.acks, "acks", "a", "all", "acknowledgement `level`: all, leader or none")
	flags.StringVarP(&f.codec, "codec", "c", "none", "`compression`: none, gzip, snappy, lz4 or zstd")
	flags.Int32Var(&f.batchBytes, "batch-bytes", 1_000_000, "largest batch to send, in `bytes`; a record must fit into one")
	flags.DurationVar(&f.linger, "linger", 5*time.Millisecond, "how long to wait for more records before a batch is sent; --protocol native waits only if this is given")
	f.schemas.addFlags(flags)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		f.lingerGiven = flags.Changed("linger")
		return app.produce(ctx, arguments[0], f)
	})
	return command
}

func (app *application) produce(ctx context.Context, topic string, f produceFlags) error {
	defer runtime.KeepAlive(goheap.TakeBallast()) // every record becomes garbage
	f.placement = app.placement(f)
	options, err := f.options()
	if err != nil {
		return err
	}
	if err := f.schemas.load(ctx, app.timeout); err != nil {
		return err
	}
	f.keyDelimiter = unescape(f.keyDelimiter)
	records := &recordReader{produceFlags: f, topic: topic}
	if !f.useKafka() {
		return explainNative(app.produceNative(ctx, records))
	}
	var batchBytes atomic.Int32 // lowered to the topic's limit before the first record
	batchBytes.Store(f.batchBytes)
	options = append(options, kgo.ProducerBatchMaxBytesFn(func(string) int32 { return batchBytes.Load() }))
	refused := &refusals{dialer: dialerFor(app.auth.DialTLS(), app.timeout)}
	unanswered := f.acks == "none" || f.acks == "0"
	if !unanswered {
		options = append(options, kgo.Dialer(refused.dial))
	}
	client, err := app.connect(ctx, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	partitions, err := partitionsOf(ctx, admin, topic)
	if err != nil {
		return err
	}
	records.placement.partitions = len(partitions)
	records.readTopicLimits(ctx, admin)
	batchBytes.Store(records.batchBytes)
	receipt := receipt{topic: topic, unknownOffsets: unanswered}
	err = app.send(ctx, client, topic, partitions, records, refused, &receipt)
	return cmp.Or(err, app.print(receipt.report(), func() { receipt.print(app) }))
}

// send sends records until the input ends, the context does, or one fails.
// What was sent by then is still waited for, so that the receipt tells where to
// go on; only a broker that answers nothing for --timeout is given up.
func (app *application) send(ctx context.Context, client *kgo.Client, topic string, partitions []int32, records *recordReader, refused *refusals, receipt *receipt) error {
	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	sending, giveUp := context.WithCancelCause(context.WithoutCancel(ctx))
	defer giveUp(nil)
	var progress atomic.Bool
	go watchProgress(sending, app.timeout, &progress, func() {
		if client.BufferedProduceRecords() > 0 && !progress.Load() { // a record may have arrived just now
			stop(stalledFailure(topic, refused.latest()))
			giveUp(errStalled)
		}
	})

	if records.input == "lines" && !records.schemas.encodesValues() {
		records.recycler = newRecycler()
	}
	noteProgress := func() {
		if !progress.Load() { // a store for each record would move the cache line between two processors
			progress.Store(true)
		}
	}
	done := func(record *kgo.Record, err error) {
		noteProgress()
		if err != nil {
			stop(fmt.Errorf("sending to %s: %w", topic, refused.explain(err)))
			return
		}
		receipt.add(record)
		records.recycler.put(record) // not after a failure, when a request may still refer to it
	}
	send := func(record *kgo.Record) error {
		if record.Partition >= 0 && !slices.Contains(partitions, record.Partition) {
			return noPartition(topic, record.Partition, partitions)
		}
		record.Topic = topic
		noteProgress()
		client.Produce(sending, record, done)
		return nil
	}
	if err := records.pump(reading, app.input, send); err != nil {
		stop(err)
	}
	if err := client.Flush(sending); err != nil {
		stop(err)
	}
	return context.Cause(reading)
}

// watchProgress calls stalled while nobody has set progress for timeout, until ctx ends. Resetting a timer for each
// record instead would take a tenth of the command's CPU time.
func watchProgress(ctx context.Context, timeout time.Duration, progress *atomic.Bool, stalled func()) {
	const checks = 16
	ticker := time.NewTicker(max(timeout/checks, time.Millisecond))
	defer ticker.Stop()
	for idle := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		idle++
		if progress.Swap(false) {
			idle = 0
		}
		if idle >= checks {
			stalled()
		}
	}
}

// errStalled is why records are given up whose broker stopped answering.
var errStalled = errors.New("no answer from the broker")

// stalledFailure is why a command gives up that got no record stored for --timeout: the broker refused them all the time, or said nothing.
func stalledFailure(topic string, last *refusal) error {
	if last != nil {
		return explainKafka(fmt.Errorf("sending to %s: the broker rejected every retry: %w", topic, last), last.code)
	}
	return &failure{exitUnreachable, fmt.Errorf("sending to %s: %w", topic, errStalled),
		"the records counted above are stored; the next ones may or may not be: look before sending them again\n" + slowLinkHint}
}

const slowLinkHint = "on a slow link, allow more time for each request with --timeout, such as --timeout 2m"

func noPartition(topic string, partition int32, partitions []int32) error {
	return &failure{exitNotFound, fmt.Errorf("topic %q has no partition %d", topic, partition),
		fmt.Sprintf("it has %d: 0 to %d", len(partitions), len(partitions)-1)}
}

// options turns flags into the client's.
func (f produceFlags) options() ([]kgo.Opt, error) {
	codec, err := codecNamed(f.codec)
	if err != nil {
		return nil, err
	}
	if f.input != "lines" && f.input != "json" && f.input != "whole" {
		return nil, usageErrorf("--input %q is not one of lines, json, whole", f.input)
	}
	if f.partition < -1 {
		return nil, usageErrorf("--partition %d is negative; -1 chooses by key", f.partition)
	}
	if f.linger < 0 {
		return nil, usageErrorf("--linger %s is negative", f.linger)
	}
	if f.batchBytes < 1024 {
		return nil, usageErrorf("--batch-bytes %d is below the minimum of 1024", f.batchBytes)
	}
	options := []kgo.Opt{
		kgo.ProducerBatchCompression(codec),
		kgo.MaxBufferedBytes(max(produceBufferBytes, int(f.batchBytes))),
		kgo.MaxBufferedRecords(produceBufferRecords),
		kgo.BrokerMaxWriteBytes(max(100<<20, 2*f.batchBytes)),
		kgo.ProducerLinger(f.linger),
		// A command must end, and what it gave up it never sends again, so giving up
		// what is in flight cannot store anything twice.
		kgo.AllowIdempotentProduceCancellation(),
	}
	if f.choosesPartitions() {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	acks, err := acksNamed(f.acks)
	if err != nil {
		return nil, err
	}
	switch acks {
	case -1:
		options = append(options, kgo.RequiredAcks(kgo.AllISRAcks()))
	case 1:
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case 0:
		options = append(options, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	}
	return options, nil
}

func codecNamed(name string) (kgo.CompressionCodec, error) {
	switch name {
	case "none":
		return kgo.NoCompression(), nil
	case "gzip":
		return kgo.GzipCompression(), nil
	case "snappy":
		return kgo.SnappyCompression(), nil
	case "lz4":
		return kgo.Lz4Compression(), nil
	case "zstd":
		return kgo.ZstdCompression(), nil
	}
	return kgo.CompressionCodec{}, usageErrorf("--codec %q is not one of none, gzip, snappy, lz4, zstd", name)
}

// receipt gathers which offsets the broker gave. Its add is called from the
// client's own goroutine.
type receipt struct {
	topic          string
	unknownOffsets bool // acks none: nobody said

	mu         sync.Mutex
	records    int64
	partitions []partitionReceipt // by partition
}

type produceReport struct {
	Topic      string             `json:"topic"`
	Records    int64              `json:"records"`
	Partitions []partitionReceipt `json:"partitions"`
}

type partitionReceipt struct {
	Partition   int32 `json:"partition"`
	Records     int64 `json:"records"`
	FirstOffset int64 `json:"first_offset"` // -1: not told, with --acks none
	LastOffset  int64 `json:"last_offset"`
}

func (r *receipt) add(record *kgo.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.records++
	at, found := slices.BinarySearchFunc(r.partitions, record.Partition, func(p partitionReceipt, partition int32) int {
		return cmp.Compare(p.Partition, partition)
	})
	if !found {
		r.partitions = slices.Insert(r.partitions, at, partitionReceipt{record.Partition, 0, record.Offset, record.Offset})
	}
	p := &r.partitions[at]
	p.Records++
	p.FirstOffset, p.LastOffset = min(p.FirstOffset, record.Offset), max(p.LastOffset, record.Offset)
	if r.unknownOffsets {
		p.FirstOffset, p.LastOffset = -1, -1
	}
}

func (r *receipt) report() produceReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	return produceReport{r.topic, r.records, append([]partitionReceipt{}, r.partitions...)}
}

func (r *receipt) print(app *application) {
	report := r.report()
	fmt.Fprintf(app.output, "%s to %s\n", countRecords(report.Records), report.Topic)
	for _, p := range report.Partitions {
		if r.unknownOffsets {
			fmt.Fprintf(app.output, "  partition %d: %s, offsets unknown (--acks none)\n", p.Partition, countRecords(p.Records))
			continue
		}
		if p.FirstOffset == p.LastOffset {
			fmt.Fprintf(app.output, "  partition %d: offset %d\n", p.Partition, p.FirstOffset)
			continue
		}
		fmt.Fprintf(app.output, "  partition %d: offsets %d to %d\n", p.Partition, p.FirstOffset, p.LastOffset)
	}
}

// countRecords says a number of records in words.
func countRecords(n int64) string {
	if n == 1 {
		return "1 record"
	}
	return fmt.Sprintf("%d records", n)
}

// headersFrom parses name=value and name:value pairs; a name alone has a null value.
func headersFrom(pairs []string) (headers []kgo.RecordHeader) {
	for _, pair := range pairs {
		name, value, found := recordline.CutHeader(pair)
		header := kgo.RecordHeader{Key: name}
		if found {
			header.Value = []byte(value)
		}
		headers = append(headers, header)
	}
	return headers
}
