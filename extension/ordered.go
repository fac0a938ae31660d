package extension

// AppendThen and Send return before their work is done. An orderedSession makes later operations wait for that work:
//
//	operation                          waits for earlier appends   and for earlier messages
//	of the handler                     all
//	a write or login                   all
//	a read on another goroutine        those to its topics
//	a long poll on another goroutine   none
//	an acceptance, Commit, Trim        all                         all
//	a rejection                        all
//	a renewal or a release             none
//
// A subscription thus goes on while an append waits for an offline partition. A long poll gets the appended records
// when they arrive. The first row is beforeOperation, which the broker calls for every operation.
// failed_appends.go says what happens if one of those appends has failed.

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net"
	"slices"
	"time"
)

// failedOutputDelay keeps a job whose output always fails from being delivered in a tight loop.
const failedOutputDelay = time.Second

// orderedSession is the Session of a Client.
type orderedSession struct {
	Session
	pipeline *pipeline
}

var errUnsent = &Error{Code: ErrUnavailable, Message: "the connection ended before the client received earlier messages", Record: -1}

func (p *pipeline) beforeOperation() {
	if p.appending(func(string) bool { return true }) && p.inHandler() {
		p.storeNow()
	}
}

// beforeRead takes the wait of a read, which makes it a long poll if it is positive.
func (s orderedSession) beforeRead(topic string, wait time.Duration) {
	if wait <= 0 && s.pipeline.appending(func(appended string) bool { return appended == topic }) {
		s.pipeline.storeNow()
	}
}

// afterMessages waits until the client has received the earlier messages, and returns the context for the operation.
func (s orderedSession) afterMessages(ctx context.Context) (context.Context, error) {
	wasLive := ctx.Err() == nil
	err := s.pipeline.awaitMessages(ctx)
	ended := s.pipeline.conn.Ended()
	switch {
	case errors.Is(err, net.ErrClosed) || err != nil && ended: // ctx may end first
		return ctx, errUnsent
	case ended && wasLive: // the client took its messages and left during the wait
		return context.WithoutCancel(ctx), nil
	}
	return ctx, err
}

// topicBinder is the broker's Session. With the context that it returns, Commit and Trim fail for a later topic of the name.
type topicBinder interface {
	BindTopic(ctx context.Context, name string) context.Context
}

// beforeProgress precedes a Commit or a Trim, and returns its context.
func (s orderedSession) beforeProgress(ctx context.Context, topic string, cursors ...Cursor) (context.Context, error) {
	if binder, ok := s.Session.(topicBinder); ok { // the topic may be created again during the waits
		ctx = binder.BindTopic(ctx, topic)
	}
	s.pipeline.storeNow()
	if err := s.pipeline.failures.blocksProgress(ctx, s.pipeline.inHandler, cursors); err != nil {
		return ctx, err
	}
	return s.afterMessages(ctx)
}

func (s orderedSession) Login(ctx context.Context, credentials Credentials) error {
	s.pipeline.storeNow() // earlier writes are those of the earlier user
	return s.Session.Login(ctx, credentials)
}

func (s orderedSession) Append(ctx context.Context, topic string, partition int32, records ...Record) ([]Position, error) {
	s.pipeline.storeNow()
	stored, err := s.Session.Append(ctx, topic, partition, records...)
	if err == nil {
		s.pipeline.appended(topic, records)
	}
	return stored, err
}

func (s orderedSession) CreateTopic(ctx context.Context, name string, config TopicConfig) error {
	s.pipeline.storeNow()
	return s.Session.CreateTopic(ctx, name, config)
}

func (s orderedSession) DeleteTopic(ctx context.Context, name string) error {
	s.pipeline.storeNow()
	return s.Session.DeleteTopic(ctx, name)
}

func (s orderedSession) Trim(ctx context.Context, topic string, partition int32, offset int64) (int64, error) {
	ctx, err := s.beforeProgress(ctx, topic, Cursor{Topic: topic, Partition: partition, Offset: offset})
	if err != nil {
		return 0, err
	}
	return s.Session.Trim(ctx, topic, partition, offset)
}

func (s orderedSession) TrimCursor(ctx context.Context, cursor Cursor) (int64, error) {
	ctx, err := s.beforeProgress(ctx, cursor.Topic, cursor)
	if err != nil {
		return 0, err
	}
	return s.Session.TrimCursor(ctx, cursor)
}

func (s orderedSession) Read(ctx context.Context, request ReadRequest, use func(Page) error) error {
	s.beforeRead(request.Topic, request.Wait)
	if !s.pipeline.handlerReads(ctx) {
		return s.Session.Read(ctx, request, use)
	}
	return s.Session.Read(ctx, request, func(page Page) error {
		if len(page.Records) > 0 {
			s.pipeline.noteRead(partitionKey{page.Topic, page.Partition}, readFrom(request.Offset, page.Records[0].Offset, page.Next))
		}
		return use(page)
	})
}

func (s orderedSession) Subscribe(ctx context.Context, topic string, partition int32, offset int64) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		s.beforeRead(topic, 0) // an append may create the topic, or move Latest
		noting(ctx, s.pipeline, s.Session.Subscribe(ctx, topic, partition, offset), func(r Record) {
			s.pipeline.noteRead(partitionKey{topic, partition}, readFrom(offset, r.Offset, r.Offset+1))
		})(yield)
	}
}

func (s orderedSession) Follow(ctx context.Context, selection Selection) (Subscription, error) {
	selected := func(appended string) bool {
		return selection.Match != nil || slices.Contains(selection.Topics, appended) ||
			slices.ContainsFunc(selection.Cursors, func(c Cursor) bool { return c.Topic == appended })
	}
	if s.pipeline.appending(selected) {
		s.pipeline.storeNow()
	}
	subscription, err := s.Session.Follow(ctx, selection)
	if err != nil {
		return nil, err
	}
	return newNotedSubscription(subscription, s.pipeline, selection), nil
}

func (s orderedSession) Await(ctx context.Context, wait time.Duration, cursors ...Cursor) (int, error) {
	awaited := func(topic string) bool {
		return slices.ContainsFunc(cursors, func(c Cursor) bool { return c.Topic == topic })
	}
	if wait <= 0 && s.pipeline.appending(awaited) {
		s.pipeline.storeNow()
	}
	return s.Session.Await(ctx, wait, cursors...)
}

func (s orderedSession) Offsets(ctx context.Context, topic string, partition int32) (start, end int64, err error) {
	s.beforeRead(topic, 0)
	return s.Session.Offsets(ctx, topic, partition)
}

func (s orderedSession) OffsetAt(ctx context.Context, topic string, partition int32, t time.Time) (int64, error) {
	s.beforeRead(topic, 0)
	return s.Session.OffsetAt(ctx, topic, partition, t)
}

func (s orderedSession) Partitions(ctx context.Context, topic string) ([]Partition, error) {
	s.beforeRead(topic, 0)
	return s.Session.Partitions(ctx, topic)
}

func (s orderedSession) Commit(ctx context.Context, group, topic string, positions ...Position) error {
	cursors := make([]Cursor, len(positions))
	for i, position := range positions {
		cursors[i] = Cursor{Topic: topic, Partition: position.Partition, Offset: position.Offset}
	}
	ctx, err := s.beforeProgress(ctx, topic, cursors...)
	if err != nil {
		return err
	}
	return s.Session.Commit(ctx, group, topic, positions...)
}

func (s orderedSession) CommitCursors(ctx context.Context, group string, cursors ...Cursor) error {
	if len(cursors) == 0 {
		return nil
	}
	ctx, err := s.beforeProgress(ctx, cursors[0].Topic, cursors...)
	if err != nil {
		return err
	}
	return s.Session.CommitCursors(ctx, group, cursors...)
}

func (s orderedSession) FetchJobs(ctx context.Context, request JobRequest, use func(Job) error) error {
	s.beforeRead(request.Topic, request.Wait)
	return s.Session.FetchJobs(ctx, request, use)
}

// jobKeeper is the broker's Session.
type jobKeeper interface {
	AcknowledgeKeeping(ctx context.Context, group, topic string, fetchedBefore time.Time, instead Acknowledgement, refusal error, acks ...Acknowledgement) ([]error, error)
}

// Acknowledge gives a job back instead of accepting it if its message or its output may have been lost.
func (s orderedSession) Acknowledge(ctx context.Context, group, topic string, acks ...Acknowledgement) ([]error, error) {
	endsJob := func(a Acknowledgement) bool { return a.Outcome == Accept || a.Outcome == Reject }
	if slices.ContainsFunc(acks, endsJob) {
		s.pipeline.storeNow() // an earlier append may be the job's output
	}
	accepts := func(a Acknowledgement) bool { return a.Outcome == Accept }
	if !slices.ContainsFunc(acks, accepts) {
		return s.Session.Acknowledge(ctx, group, topic, acks...)
	}
	ctx, err := s.afterMessages(ctx)
	block := s.pipeline.failures.blocksJobs(ctx, s.pipeline.inHandler)
	keeper, keeps := s.Session.(jobKeeper)
	switch {
	case errors.Is(err, errUnsent):
		return s.postponeUnsent(context.WithoutCancel(ctx), group, topic, block, acks) // ctx has usually ended with the connection
	case err != nil:
		return nil, err
	case block.err == nil || !keeps:
		return s.Session.Acknowledge(ctx, group, topic, acks...)
	}
	instead := Acknowledgement{Outcome: Release, Reason: "an append before the job's acceptance failed"}
	if block.reported { // the frontend may know that the failure belongs to another job, which a release could make dead
		instead = Acknowledgement{Outcome: Postpone, Delay: failedOutputDelay}
	}
	return keeper.AcknowledgeKeeping(ctx, group, topic, block.fetchedBefore, instead, block.err, acks...)
}

// postponeUnsent is Acknowledge with a postponement in place of each acceptance, since those jobs may have succeeded.
func (s orderedSession) postponeUnsent(ctx context.Context, group, topic string, block jobBlock, acks []Acknowledgement) ([]error, error) {
	var delay time.Duration
	if block.err != nil {
		delay = failedOutputDelay
	}
	replaced := slices.Clone(acks)
	for i, a := range acks {
		if a.Outcome == Accept {
			replaced[i] = Acknowledgement{Receipt: a.Receipt, Outcome: Postpone, Delay: delay}
		}
	}
	results, err := s.Session.Acknowledge(ctx, group, topic, replaced...)
	for i := range results {
		if acks[i].Outcome == Accept {
			results[i] = cmp.Or(results[i], block.err, error(errUnsent))
		}
	}
	return results, err
}
