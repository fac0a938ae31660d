package client

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// faultyBroker has two partitions of three records each. It answers with the configured codes.
type faultyBroker struct {
	partitionCode atomic.Int32 // for offset 1 of partition 0
	sessionMillis int64
	heartbeatCode atomic.Int32
	committedCode atomic.Int32
	leaderEpoch   atomic.Int32 // also of the records from offset 1 on
	revoking      atomic.Bool  // the assignment is empty, and commits fail
	groupGone     atomic.Bool  // until the next member joins
	requests      atomic.Int64 // other than pings
	committed     atomic.Int64 // in partition 0
	listings      atomic.Int64 // ListOffsets requests
	commitDelay   time.Duration
	denied        atomic.Bool                      // the metadata hides the topic
	assignment    atomic.Pointer[[]wire.Partition] // partition 0 unless it is set
	// busyGroup has members and no offsets. Partition 1 does not report its end while endCode is set.
	busyGroup bool
	endCode   atomic.Int32
	onRequest func(wire.Kind) // optional
}

func (b *faultyBroker) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	out := make(chan []byte, 1000)
	go func() {
		for frame := range out {
			_, _ = far.Write(frame)
		}
	}()
	go func() {
		defer close(out)
		for request := new(frame); request.read(far) == nil; {
			b.serve(request, out)
		}
	}()
	return near, nil
}

func (b *faultyBroker) serve(request *frame, out chan<- []byte) {
	var codec wire.Codec
	var response wire.Message = &wire.Empty{}
	header := wire.Header{Kind: request.Kind, ID: request.ID}
	b.requests.Add(1)
	if b.onRequest != nil {
		b.onRequest(request.Kind)
	}
	switch request.Kind {
	case wire.KindPing:
		b.requests.Add(-1)
	case wire.KindCredit:
		return
	case wire.KindHello:
		response = &wire.Welcome{Version: wire.Version}
	case wire.KindMetadata:
		topic := wire.Topic{Name: "t", Leaders: []int32{1, 1}}
		if b.denied.Load() {
			topic = wire.Topic{Name: "t", Code: wire.CodeDenied}
		}
		response = &wire.Metadata{ClusterID: "c", Index: 1, Brokers: []wire.Broker{{ID: 1, Address: "a"}}, Topics: []wire.Topic{topic}}
	case wire.KindFindCoordinator:
		response = &wire.Broker{ID: 1, Address: "a"}
	case wire.KindHeartbeat, wire.KindHeartbeatV2:
		var heartbeat wire.Heartbeat
		if codec.Decode(request.body, &heartbeat) == nil && heartbeat.Member.Epoch == joinEpoch {
			b.groupGone.Store(false)
		}
		header.Code = wire.Code(b.heartbeatCode.Load())
		response = &wire.Assignment{Epoch: 1, IntervalMillis: 1000, Partitions: []wire.Partition{{}}}
		if assigned := b.assignment.Load(); assigned != nil {
			response = &wire.Assignment{Epoch: 1, IntervalMillis: 1000, Partitions: *assigned}
		}
		if b.revoking.Load() {
			response = &wire.Assignment{Epoch: 1, IntervalMillis: 1000}
		}
	case wire.KindCommitV2:
		var commit wire.GroupOffsetsV2
		if b.revoking.Load() && b.requests.Load() < 1000 { // ends a loop without a delay
			header.Code = wire.CodeNotCoordinator
		} else if !b.groupGone.Load() && codec.Decode(request.body, &commit) == nil {
			<-time.After(b.commitDelay)
			b.committed.Store(commit.Positions[0].Offset)
			response = &wire.PositionsV2{Offsets: wire.Positions{Positions: commit.Positions}, Epochs: commit.Epochs}
		}
	case wire.KindListOffsets:
		var list wire.ListOffsets
		_ = codec.Decode(request.body, &list)
		b.listings.Add(1)
		for i, p := range list.Positions {
			list.Positions[i].Offset = 0
			if p.Offset == Latest().timestamp() {
				list.Positions[i].Offset = 3
			}
			if p.Partition.Number == 1 {
				list.Positions[i].Code = wire.Code(b.endCode.Load())
			}
		}
		response = &wire.Positions{Positions: list.Positions}
	case wire.KindGroupSession:
		response = &wire.GroupSession{TimeoutMillis: b.sessionMillis}
	case wire.KindCommittedV2:
		header.Code = wire.Code(b.committedCode.Load())
		response = &wire.PositionsV2{Offsets: wire.Positions{Positions: []wire.Position{{Offset: b.committed.Load()}}}, Epochs: []int32{-1}}
		if b.busyGroup {
			none := []wire.Position{{Offset: -1}, {Partition: wire.Partition{Number: 1}, Offset: -1}}
			response = &wire.PositionsV2{Offsets: wire.Positions{Positions: none}, Epochs: []int32{-1, -1}}
		}
	case wire.KindEpochEnd:
		var check wire.EpochEndRequest
		_ = codec.Decode(request.body, &check)
		ends := make([]wire.EpochEnd, len(check.Partitions))
		for i := range ends {
			ends[i] = wire.EpochEnd{LeaderEpoch: b.leaderEpoch.Load(), Offset: -1}
		}
		response = &wire.EpochEnds{Ends: ends}
	case wire.KindSubscribeV2:
		var subscribe wire.SubscribeV2
		_ = codec.Decode(request.body, &subscribe)
		for i, p := range subscribe.Positions {
			b.push(request.ID, int32(i), p, out)
		}
	}
	if header.Code != 0 {
		response = &wire.Failure{Message: "injected"}
	}
	if (b.groupGone.Load() || b.busyGroup) && (request.Kind == wire.KindHeartbeat || request.Kind == wire.KindCommitV2) {
		header.Code, response = wire.CodeMemberFenced, &wire.Failure{Message: "injected"}
	}
	out <- codec.AppendFrame(nil, header, response)
}

func (b *faultyBroker) push(id uint32, index int32, from wire.Position, out chan<- []byte) {
	for offset := from.Offset; offset < 3; offset++ {
		section, header := wire.Section{Index: index}, wire.Header{Kind: wire.KindRecords, ID: id}
		if code := wire.Code(b.partitionCode.Load()); code != 0 && from.Partition.Number == 0 && offset == 1 {
			section.Code = code
			out <- new(wire.Codec).AppendFrame(nil, header, &section)
			return
		}
		var builder record.Builder
		builder.Reset(record.BuilderOptions{})
		builder.Append(0, nil, []byte("v"))
		batch, _ := builder.Build()
		batch.SetBaseOffset(offset)
		batch.SetLeaderEpoch(b.leaderEpoch.Load() * int32(min(offset, 1)))
		section.Bytes = int32(len(batch))
		frame := append(new(wire.Codec).AppendFrame(nil, header, &section), batch...)
		header.Length = len(frame)
		header.Put(frame)
		out <- frame
	}
}

func withFaultyBroker(t *testing.T, config ConsumerConfig, prepare func(*faultyBroker), test func(*testing.T, *faultyBroker, *Consumer)) {
	synctest.Test(t, func(t *testing.T) {
		b := new(faultyBroker)
		prepare(b)
		c, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: b.dial, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		config.Topics = []string{"t"}
		s, err := c.NewConsumer(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		test(t, b, s)
	})
}

// pollFor polls for a while, and returns how many records and errors it got. Each error has to match want.
func pollFor(t *testing.T, s *Consumer, d time.Duration, want error) (records, errs int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	for {
		polled, err := s.Poll(ctx)
		switch {
		case ctx.Err() != nil:
			return records, errs
		case err == nil:
			records += len(polled)
		case errors.Is(err, want) && errs < 1000:
			errs++
		default:
			t.Fatalf("error %d is %v, want %v", errs, err, want)
		}
	}
}

// Each of these errors is returned about once a second while its cause lasts, and no record is skipped after it.
func TestLastingErrorsArePacedAndEnd(t *testing.T) {
	direct, member := ConsumerConfig{Start: AtOffset(0)}, ConsumerConfig{Group: "g", InstanceID: "a", ManualCommit: true}
	partition := func(b *faultyBroker) *atomic.Int32 { return &b.partitionCode }
	heartbeat := func(b *faultyBroker) *atomic.Int32 { return &b.heartbeatCode }
	committed := func(b *faultyBroker) *atomic.Int32 { return &b.committedCode }
	for _, test := range []struct {
		name          string
		config        ConsumerConfig
		where         func(*faultyBroker) *atomic.Int32
		err           error
		before, after int // records
	}{
		{"corrupt", direct, partition, ErrCorrupt, 4, 2},
		{"storage", direct, partition, ErrStorage, 4, 2},
		{"denied partition", direct, partition, ErrDenied, 4, 2},
		{"instance in use", member, heartbeat, ErrInstanceInUse, 0, 3},
		{"unsupported", member, heartbeat, ErrUnsupported, 0, 3},
		{"denied offsets", member, committed, ErrDenied, 0, 3},
	} {
		t.Run(test.name, func(t *testing.T) {
			prepare := func(b *faultyBroker) { test.where(b).Store(int32(test.err.(wire.Code))) }
			withFaultyBroker(t, test.config, prepare, func(t *testing.T, b *faultyBroker, s *Consumer) {
				if records, errs := pollFor(t, s, time.Minute, test.err); records != test.before || errs < 25 || errs > 75 {
					t.Errorf("%d records and %d errors in a minute", records, errs)
				}
				if requests := b.requests.Load(); requests > 400 {
					t.Errorf("%d requests in a minute", requests)
				}
				test.where(b).Store(0)
				if records, errs := pollFor(t, s, 3*time.Second, test.err); records != test.after || errs > 1 {
					t.Errorf("%d records and %d errors after the cause was gone", records, errs)
				}
			})
		})
	}
}

func TestSeekPassesCorruptRecords(t *testing.T) {
	prepare := func(b *faultyBroker) { b.partitionCode.Store(int32(wire.CodeCorrupt)) }
	withFaultyBroker(t, ConsumerConfig{Start: AtOffset(0)}, prepare, func(t *testing.T, _ *faultyBroker, s *Consumer) {
		pollFor(t, s, 5*time.Second, ErrCorrupt)
		if err := s.Seek(t.Context(), TopicPartition{Topic: "t"}, AtOffset(2)); err != nil {
			t.Fatal(err)
		}
		if records, errs := pollFor(t, s, time.Minute, ErrCorrupt); records != 1 || errs != 0 {
			t.Errorf("%d records and %d errors", records, errs)
		}
	})
}

func TestMemberBacksOffFromALoadingCoordinator(t *testing.T) {
	prepare := func(b *faultyBroker) { b.heartbeatCode.Store(int32(wire.CodeNotCoordinator)) }
	withFaultyBroker(t, ConsumerConfig{Group: "g", ManualCommit: true}, prepare, func(t *testing.T, b *faultyBroker, s *Consumer) {
		pollFor(t, s, time.Minute, nil)
		if requests := b.requests.Load(); requests > 400 {
			t.Errorf("%d requests in a minute", requests)
		}
		b.heartbeatCode.Store(0)
		if records, _ := pollFor(t, s, 3*time.Second, nil); records != 3 {
			t.Errorf("%d records", records)
		}
	})
}

func TestBrokerErrorHasCodeAndMessage(t *testing.T) {
	prepare := func(b *faultyBroker) { b.heartbeatCode.Store(int32(wire.CodeDenied)) }
	withFaultyBroker(t, ConsumerConfig{Group: "g"}, prepare, func(t *testing.T, _ *faultyBroker, s *Consumer) {
		_, err := s.Poll(t.Context())
		if e, ok := errors.AsType[*Error](err); !ok || *e != (Error{Code: 29, Message: "injected"}) {
			t.Errorf("got error %v", err)
		}
	})
}

func TestCommitToALostGroupIsFenced(t *testing.T) {
	withFaultyBroker(t, ConsumerConfig{Group: "g", ManualCommit: true}, func(*faultyBroker) {}, func(t *testing.T, b *faultyBroker, s *Consumer) {
		pollFor(t, s, time.Second, nil)
		b.groupGone.Store(true)
		if err := s.Commit(t.Context()); !errors.Is(err, ErrFenced) {
			t.Errorf("got error %v", err)
		}
		if records, _ := pollFor(t, s, 3*time.Second, nil); records != 3 {
			t.Errorf("%d records were repeated", records)
		}
	})
}

func TestRestoreToALowerEpochIsADivergence(t *testing.T) {
	prepare := func(b *faultyBroker) { b.leaderEpoch.Store(5) }
	withFaultyBroker(t, ConsumerConfig{Group: "g", ManualCommit: true}, prepare, func(t *testing.T, b *faultyBroker, s *Consumer) {
		pollFor(t, s, time.Second, nil)
		b.leaderEpoch.Store(2)
		s.feeds["a"].conn.fail(errors.New("restored"))
		pollFor(t, s, 5*time.Second, nil) // the leader may only be behind
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := s.Poll(ctx)
		if lost, ok := errors.AsType[*DivergenceError](err); !ok || *lost != (DivergenceError{Offset: 1, Position: 3}) || !errors.Is(err, ErrOffsetOutOfRange) {
			t.Fatalf("got error %v", err)
		}
		if records, _ := pollFor(t, s, time.Minute, nil); records != 2 {
			t.Errorf("%d records were read again", records)
		}
	})
}

func TestAttemptThatFailsAsTimeRunsOutIsATimeout(t *testing.T) {
	withFaultyBroker(t, ConsumerConfig{}, func(*faultyBroker) {}, func(t *testing.T, _ *faultyBroker, s *Consumer) {
		err := s.client.retry(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			return wire.CodeUnknownTopicID
		})
		if !errors.Is(err, ErrTimeout) || !errors.Is(err, wire.CodeUnknownTopicID) {
			t.Errorf("got error %v, want ErrTimeout with the attempt's error", err)
		}
	})
}
