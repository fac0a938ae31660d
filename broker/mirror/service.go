package mirror

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/broker"
	"ringlog/cluster/rpc"
	"ringlog/group"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/ratelog"
	"ringlog/meta"
)

const (
	// retryPause follows a failure of a partition or of a request to the source.
	retryPause      = 250 * time.Millisecond
	proposalTimeout = 10 * time.Second
	// logsParallel bounds the logs that are sealed or trimmed at once.
	logsParallel = 64
)

// Options configures a Service.
type Options struct {
	Broker *broker.Broker
	// Files are the paths in FilesSetting.
	Files []string
	// MemoryBytes bounds the fetched batches that logs have not taken yet. A larger batch exceeds it.
	MemoryBytes int64
	Logger      *slog.Logger
}

// Service runs the mirrors of one broker. Its methods are safe for concurrent use.
type Service struct {
	options       Options
	broker        *broker.Broker
	log           *slog.Logger
	limitedLogger *ratelog.Logger
	cancel        context.CancelFunc
	running       sync.WaitGroup

	reportCall  rpc.Stub[struct{}, report]
	countCall   rpc.Stub[group.CountMirrored, group.MirroredCounts]
	offsetsCall rpc.Stub[offsetsRequest, []offsetsResult]
	queueCall   rpc.Stub[queueRequest, group.ShareMirrored]

	fetchers, copiedBytes, lostRecords atomic.Int64

	audits chan struct{} // one runs at a time, which bounds their memory

	mu    sync.Mutex
	links map[string]*link // by mirror; only run changes it
}

// Start follows the metadata of a broker that has started.
func Start(options Options) *Service {
	s := &Service{options: options, broker: options.Broker, log: options.Logger, links: map[string]*link{}, audits: make(chan struct{}, 1)}
	s.limitedLogger = ratelog.New(options.Logger, time.Minute)
	s.reportCall = rpc.Handle(s.broker.Peers(), rpc.MirrorReport, func(context.Context, struct{}) (report, error) { return s.localReport(), nil })
	s.countCall = rpc.Handle(s.broker.Peers(), rpc.MirrorCount, s.countMirrored)
	s.offsetsCall = rpc.Handle(s.broker.Peers(), rpc.MirrorOffsets, s.serveOffsets)
	s.queueCall = rpc.Handle(s.broker.Peers(), rpc.MirrorQueue, s.serveQueue)
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.running.Go(func() { s.run(ctx) })
	s.running.Go(func() { s.sealStopping(ctx) })
	return s
}

// Close stops copying. Appends that are under way complete or fail in the engine.
func (s *Service) Close() {
	s.cancel()
	s.running.Wait()
}

// run keeps one link for each mirror that has something to copy or to discover.
func (s *Service) run(ctx context.Context) {
	for ctx.Err() == nil {
		image, replaced := s.broker.WatchImage()
		s.mu.Lock()
		for name, l := range s.links {
			if m, ok := image.Mirror(name); !ok || !l.serves(m) || !active(image, m) {
				l.cancel()
				delete(s.links, name)
			}
		}
		for _, m := range image.Mirrors() {
			if !active(image, m) {
				continue
			}
			if s.links[m.Name] == nil {
				s.links[m.Name] = s.startLink(ctx, m)
			}
			s.links[m.Name].assign(image, m)
		}
		s.mu.Unlock()
		select {
		case <-replaced:
		case <-ctx.Done():
		}
	}
}

func active(image *meta.Image, m *meta.Mirror) bool {
	return !m.Stopped || slices.ContainsFunc(slices.Collect(image.MirrorTopics(m.Name)), copying)
}

func copying(t *meta.Topic) bool { return t.Mirror != nil && t.Mirror.Phase == meta.MirrorCopying }

func (s *Service) link(name string) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.links[name]
}

// sealStopping seals the partitions of stopping topics that this broker leads, which completes their promotion.
func (s *Service) sealStopping(ctx context.Context) {
	for ctx.Err() == nil {
		image, replaced := s.broker.WatchImage()
		if s.sealAll(ctx, image) {
			pacing.Sleep(ctx, retryPause/10)
			continue
		}
		select {
		case <-replaced:
		case <-ctx.Done():
		}
	}
}

// sealAll makes one attempt, and reports whether there was anything to seal.
func (s *Service) sealAll(ctx context.Context, image *meta.Image) (found bool) {
	var (
		seals   errgroup.Group
		mu      sync.Mutex
		command meta.ReportMirror
	)
	seals.SetLimit(logsParallel)
	for _, m := range image.Mirrors() {
		for topic := range image.MirrorTopics(m.Name) {
			for i := 0; topic.Mirror.Phase == meta.MirrorStopping && i < len(topic.Partitions); i++ {
				p := &topic.Partitions[i]
				if p.Leader != s.broker.NodeID() || topic.Mirror.Partition(p.ID).SealedEpoch == p.LeaderEpoch {
					continue
				}
				found = true
				seals.Go(func() error {
					if report, err := s.seal(ctx, topic, p); err == nil {
						mu.Lock()
						defer mu.Unlock()
						command.Reports = append(command.Reports, report)
					}
					return nil // status shows the partition as stopping until an attempt succeeds
				})
			}
		}
	}
	_ = seals.Wait()
	if len(command.Reports) > 0 {
		_, _ = s.propose(ctx, command) // after a failure the partitions are sealed again
	}
	return found
}

func (s *Service) seal(ctx context.Context, topic *meta.Topic, p *meta.Partition) (meta.MirrorReport, error) {
	log, err := s.broker.MirrorLog(topic.ID, p.ID, p.LeaderEpoch)
	if err != nil {
		return meta.MirrorReport{}, err
	}
	report := meta.MirrorReport{Topic: topic.ID, Partition: p.ID, LeaderEpoch: p.LeaderEpoch, State: topic.Mirror.Partition(p.ID)}
	end, aborted, err := log.Seal(ctx, func(end int64, open int) error {
		report.State = withEnd(report.State, end, open)
		applied, err := s.propose(ctx, meta.ReportMirror{Reports: []meta.MirrorReport{report}})
		if err != nil {
			return err
		}
		report.State.Version++
		return applied.Errors[0]
	})
	for _, producer := range aborted {
		s.log.Warn("aborting a transaction that the mirror left open", "mirror", topic.Mirror.Name, "topic", topic.Name, "partition", p.ID, "producer", producer.ID)
	}
	report.State = withEnd(report.State, end, len(aborted))
	report.State.SealedEpoch = p.LeaderEpoch
	return report, err
}

// withEnd notes the log end and the open transactions that an attempt to seal has found. The markers of an earlier
// attempt are not mirrored records, and the transactions that it left open are counted already.
func withEnd(state meta.MirrorPartition, end int64, open int) meta.MirrorPartition {
	if state.SealedEpoch != 0 || state.Aborted > 0 {
		end = min(end, state.End)
	}
	state.End, state.Aborted = end, max(state.Aborted, int32(open))
	return state
}

func (s *Service) propose(ctx context.Context, command meta.Command) (meta.Applied, error) {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	return s.broker.ChangeMirror(ctx, command)
}
