package lab

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ringlog/perf"
	"ringlog/perf/watchdog"
)

// Driver runs a workload over one protocol. Produce and Consume call job.Started
// once they are connected, and report what they move to the job.
type Driver interface {
	// CreateTopic and DeleteTopic manage job.Topic, and the further topics of the workload.
	CreateTopic(ctx context.Context, job Job) error
	DeleteTopic(ctx context.Context, job Job) error
	// Produce runs all producers and waits for their acknowledgements.
	// Drivers for client libraries use Job.Generate.
	Produce(ctx context.Context, job Job) error
	// Consume reads the topic with job.Consumers consumers until ctx ends: from the
	// log end (or the start of a backlog), or, if job.Scan is set, the existing records repeatedly.
	Consume(ctx context.Context, job Job) error
}

// retentionReporter is a Driver that can count the records that retention has deleted from job.Topic.
type retentionReporter interface {
	DeletedRecords(ctx context.Context, job Job) (int64, error)
}

// storageReporter is a Driver that can count the records that job.Topic has ever stored.
type storageReporter interface {
	StoredRecords(ctx context.Context, job Job) (int64, error)
}

// drivers are the values of a workload's protocol.
var drivers = map[string]Driver{
	"raw":    rawDriver{},
	"kafka":  kafkaDriver{},
	"native": nativeDriver{},
}

// Protocols returns the names of the built-in drivers.
func Protocols() []string { return slices.Sorted(maps.Keys(drivers)) }

// Target is the system under test.
type Target struct {
	// Label names the system in reports.
	Label   string
	Brokers []string
	Dial    perf.Dialer
	// NativeDial is Dial for the native protocol.
	NativeDial perf.Dialer
	// NativeBrokers are the addresses for the native protocol.
	NativeBrokers []string
	// Timeout fails a run that waits that long for its next response; 0 is no limit.
	Timeout time.Duration
	// PIDs are local broker processes whose resource use is sampled.
	PIDs []int
	// DataDir holds the files of local brokers. If it is set, runs report whether they wrote new or recycled blocks.
	DataDir string
	// Worker is set if several generators share the run. The workload is then its Share.
	Worker Worker
	// KeepTopic leaves a run's topics on the brokers.
	KeepTopic bool
	// Driver, if set, replaces the driver of the workload's protocol.
	Driver Driver
	// Observe, if set, is called when the measured period begins, with its length. The run waits for it, and fails with it.
	Observe func(ctx context.Context, period time.Duration) error
}

// Job is the input of one driver call. It implements perf.Observer.
type Job struct {
	Workload
	Target
	Topic string
	// Producers send for Length or, if that is zero, until Count records are sent.
	Length time.Duration
	Count  int64
	// Group is a unique consumer group name.
	Group string
	Scan  bool

	flow, lateness *meter
	started        chan<- int
	// backlog is nil without BacklogBytes.
	backlog *backlog
}

// Started reports that the job's clients are connected. serverPID is a process
// that the driver itself started, or 0. Only the first call counts.
func (j *Job) Started(serverPID int) {
	select {
	case j.started <- serverPID:
	default:
	}
}

// stepTimeout bounds a step of the setup or clean-up that involves so many partitions.
func (t Target) stepTimeout(partitions int) time.Duration {
	return watchdog.ForPartitions(cmp.Or(t.Timeout, timeout), partitions)
}

// closingContext ends Timeout after ctx, which bounds how long a consumer takes to leave its group.
func (j *Job) closingContext(ctx context.Context) context.Context {
	return outlive(ctx, j.stepTimeout(0))
}

// outlive returns a context that ends some time after ctx, and soon if ctx timed out.
func outlive(ctx context.Context, by time.Duration) context.Context {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), watchdog.ErrTimeout) {
			by = min(by, lastTryTimeout)
		}
		time.AfterFunc(by, cancel)
	})
	return longer
}

// Late records how late a waiting sender woke up.
func (j *Job) Late(by time.Duration) {
	now := time.Now()
	j.lateness.add(now.Add(-by), now, Totals{Records: 1})
}

// Completed records a batch of fixed-size records.
func (j *Job) Completed(since, now time.Time, records, batchBytes int64) {
	if j.Scan {
		since = time.Time{}
	}
	j.flow.add(since, now, Totals{records, records * int64(j.RecordBytes), batchBytes})
}

// Received records one consumed value from Generate.
func (j *Job) Received(value []byte, now time.Time) {
	var since time.Time
	if !j.Scan {
		since = stampOf(value)
	}
	j.flow.add(since, now, Totals{Records: 1, Bytes: int64(len(value))})
}
