package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/logend"
	"ringlog/meta"
)

const (
	pageBytesMax = 1 << 20
	// pageFactor is the request memory for each byte of a page: its batches, its records and a response.
	pageFactor = 4
	// inflatedFactor is pageFactor for a compressed record above pageBytesMax, which also needs the reader's window.
	inflatedFactor = 8
	// probeBytes is how much a fetch returns without request memory.
	probeBytes = admission.SmallBytes / pageFactor
	// fetchWaitMax is how often a waiting read checks its leader, login and ACLs.
	fetchWaitMax = 5 * time.Second
	readWaitMax  = 24 * time.Hour
	// skipsMax bounds the fetches without a visible record that a read makes once its wait is over.
	skipsMax = 64
)

// errBacklog is explained at pageLimits.probeOnly. It does not leave the package.
var errBacklog = errors.New("gateway: more records are ready than a probe returns")

type fetchRequest struct {
	Topic       topicID
	Partition   int32
	Offset      int64
	Wait        time.Duration
	BytesMax    int
	Uncommitted bool
	// Probe withholds the batches if more than probeBytes are ready. The reader thus holds no memory while it waits.
	Probe bool
	// Confirm makes a new leader find out what its predecessor has committed, instead of returning no records.
	Confirm bool `json:",omitempty"`
	// Epoch is the extension.Lineage.Epoch of Offset. Releases up to 0.9.0 ignore it.
	Epoch int32 `json:",omitempty"`
	// OutageEpoch is the leader epoch that belongs to the Offset afterOutage. Releases up to 0.9.0 take that for Earliest.
	OutageEpoch int32 `json:",omitempty"`

	// loan, if not nil, has the memory for the page. It does not reach another node.
	loan *pageLoan
}

type fetchResult struct {
	Offset               int64 // of the request, with Earliest and Latest resolved
	Start, HighWatermark int64
	Aborted              []abortedTransaction
	Withheld             bool
	// WithheldBytes is at least the size of the first batch.
	WithheldBytes int `json:",omitempty"`
	// SourcesIndex is the leader's CopySourcesIndex.
	SourcesIndex uint64 `json:",omitempty"`
	// Access is the leader's after it has read the records. It is zero without records, and from releases up to 0.9.0.
	Access accessVersion `json:",omitzero"`
	// Epoch is the extension.Lineage.Epoch of Offset.
	Epoch int32 `json:",omitempty"`
}

// Read implements extension.Log.
func (s *session) Read(ctx context.Context, request extension.ReadRequest, use func(extension.Page) error) error {
	return s.readWith(ctx, request, nil, use)
}

// readWith is Read with the page in the memory of loan, unless that is nil.
func (s *session) readWith(ctx context.Context, request extension.ReadRequest, loan *pageLoan, use func(extension.Page) error) error {
	at := s.withLineage(extension.Cursor{Topic: request.Topic, Partition: request.Partition, Offset: request.Offset, Lineage: request.Lineage})[0]
	request.Lineage = at.Lineage
	err := s.readOnePage(ctx, request, loan, func(page extension.Page) error {
		s.mark(page.Cursor())
		s.noteRead(page, false)
		return use(page)
	})
	return s.unmarkReported(err, at)
}

func (s *session) readOnePage(ctx context.Context, request extension.ReadRequest, loan *pageLoan, use func(extension.Page) error) error {
	if request.Wait != 0 || request.Uncommitted || request.Offset == extension.Latest {
		return s.readAndUse(ctx, request, loan, use)
	}
	// A reader that does not wait takes an empty page for the end, so it gets none before the end.
	var wait logend.Wait
	for end, done := int64(math.MaxInt64), false; ; request.Wait = logend.PollInterval {
		err := s.readAndUse(ctx, request, loan, func(page extension.Page) error {
			request.Offset, request.Lineage, end = page.Next, page.Lineage, min(end, page.HighWatermark)
			if len(page.Records) == 0 && page.Next < end {
				return nil
			}
			done = true
			return use(page)
		})
		if done || err != nil {
			return err
		}
		bounds, err := s.bounds(ctx, request.Topic, request.Partition)
		if err := cmp.Or(err, bounds.overdue(&wait)); err != nil {
			return err
		}
	}
}

// poll is read with a wait that ends with the client's input.
func (s *session) poll(ctx context.Context, r extension.ReadRequest, holding *admission.Holding, loan *pageLoan) (extension.Page, error) {
	if r.Wait == 0 {
		return s.read(ctx, r, holding, loan)
	}
	if !s.inputEnded() {
		waiting, cancel := s.untilInputEnds(ctx)
		defer cancel()
		if page, err := s.read(waiting, r, holding, loan); err == nil || !s.inputEnded() || ctx.Err() != nil {
			return page, err
		}
		s.g.Memory.Give(holding)
	}
	r.Wait = 0 // a client that has only finished sending still gets the records that are there
	page, err := s.read(ctx, r, holding, loan)
	if err == nil && len(page.Records) == 0 {
		err = errInputEnded
	}
	return page, err
}

func (s *session) readAndUse(ctx context.Context, request extension.ReadRequest, loan *pageLoan, use func(extension.Page) error) error {
	var page extension.Page
	var holding admission.Holding
	defer s.g.Memory.Give(&holding)
	defer loan.release()
	request.Wait = min(max(request.Wait, 0), readWaitMax)
	err := s.do(ctx, apistats.Fetch, request.Wait+operationTimeout, func(ctx context.Context) (err error) {
		ctx, cancel := s.g.untilDrained(ctx)
		defer cancel()
		page, err = s.poll(ctx, request, &holding, loan)
		return err
	})
	if err != nil {
		return err
	}
	return use(page)
}

func (s *session) read(ctx context.Context, r extension.ReadRequest, holding *admission.Holding, loan *pageLoan) (page extension.Page, err error) {
	topic, err := s.topic(meta.OpRead, r.Topic)
	if err != nil {
		return page, err
	}
	if r.Offset < extension.Earliest || r.BytesMax < 0 || r.RecordsMax < 0 {
		return page, fail(extension.ErrInvalid, "offset %d, size limit %d or record limit %d is negative", r.Offset, r.BytesMax, r.RecordsMax)
	}
	cursor := extension.Cursor{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Lineage: r.Lineage}
	if err := cmp.Or(checkTopicID(topic, cursor), checkPartition(topic, r.Partition), s.security.Spend(security.FetchRate, s.clientID, 0)); err != nil {
		return page, err
	}
	request := fetchRequest{Topic: topic.ID, Partition: r.Partition, Offset: r.Offset, Epoch: startOf(cursor).epoch, Uncommitted: r.Uncommitted, Probe: s.conn != nil, loan: loan}
	request.BytesMax = s.security.FetchBytesMax(s.clientID, min(cmp.Or(r.BytesMax, pageBytesMax), pageBytesMax))
	request.Wait, request.Confirm = r.Wait, r.Wait == 0 // a reader takes an empty page for the end
	return s.readPage(ctx, topic, request, pageLimits{bytesMax: request.BytesMax, recordsMax: r.RecordsMax}, holding, func(bytes int) error {
		return s.security.Spend(security.FetchRate, s.clientID, bytes) // others may have used up the quota during the wait
	})
}

// readPage waits up to request.Wait for records, and charges them to holding. It returns them if charge accepts their size.
func (s *session) readPage(ctx context.Context, topic *broker.Topic, request fetchRequest, limits pageLimits, holding *admission.Holding, charge func(bytes int) error) (page extension.Page, err error) {
	for deadline, skips, needed := time.Now().Add(request.Wait), 0, 0; ; {
		began := time.Now()
		request.Wait = min(max(deadline.Sub(began), 0), fetchWaitMax)
		response, err := s.fetchAdmitted(ctx, topic, request, limits, holding)
		if err == nil {
			err = s.admit()
		}
		if err == nil { // access may have been revoked during the wait
			_, err = s.topic(meta.OpRead, topic.Name)
		}
		if err != nil {
			return page, err
		}
		d := pageDecoder{pageLimits: limits, holding: holding, loan: request.loan}
		if s.conn != nil {
			d.memory = s.g.Memory
		}
		err = d.decode(response)
		page = d.page
		page.Topic, page.Partition, page.Lineage.TopicID = topic.Name, request.Partition, topic.ID.String()
		if response.Body.Withheld {
			return page, errBacklog
		}
		request.Offset, request.Epoch = page.Next, page.Lineage.Epoch
		if heap := d.fetched + d.decoded + request.loan.spareBytes(); s.conn != nil && len(page.Records) > 0 && heap > admission.SmallBytes {
			s.account(holding, heap)
		} else {
			s.g.Memory.Give(holding)
		}
		if len(page.Records) > 0 { // an error behind them is found by the next read
			if err := charge(d.payload); err != nil {
				return extension.Page{}, err
			}
			return page, nil
		}
		request.loan.release() // a reader holds no memory while it waits
		if d.needed > 0 {      // the record is fetched again, so that no batch is held during the wait
			needed = max(needed, d.needed)
			if err := s.holdRecord(ctx, holding, request, needed); err != nil {
				return page, err
			}
			continue
		}
		if err != nil {
			return page, fail(extension.ErrStorage, "cannot read offset %d of %s-%d: %v", page.Next, topic.Name, request.Partition, err)
		}
		waitedInVain := request.Wait > 0 && page.Next == response.Body.Offset
		if waitedInVain && len(topic.Partitions[request.Partition].Replicas) > 1 {
			if err := s.g.failIfCutOff(ctx, s.g.Broker.CutOff); err != nil {
				return page, err
			}
		}
		switch {
		case page.Next > response.Body.Offset && skips < skipsMax:
			skips++
		case !time.Now().Before(deadline):
			return page, nil
		case page.Next == response.Body.Offset && time.Since(began) < request.Wait:
			time.Sleep(retryPauseMin) // the leader did not wait
		}
	}
}

// holdRecord waits for the request memory that the first record of request needs.
func (s *session) holdRecord(ctx context.Context, holding *admission.Holding, request fetchRequest, needed int) error {
	if limit := s.g.Memory.Usage().LimitBytes; int64(needed) > limit {
		return fail(extension.ErrTooLarge, "the record at offset %d needs %d bytes to decode and request memory has %d: skip it, or read it with a Kafka or native client", request.Offset, needed, limit)
	}
	return s.holdPage(ctx, holding, needed+request.BytesMax)
}

// holdPage waits for the request memory of a read. Reads above the usual size enter its queue one at a time. Otherwise
// an upload would wait until each of their clients in turn has read its response or been evicted.
func (s *session) holdPage(ctx context.Context, holding *admission.Holding, bytes int) error {
	if bytes > pageFactor*pageBytesMax {
		if err := s.g.largeReads.take(ctx); err != nil {
			return fail(extension.ErrUnavailable, "waiting for request memory: %v", err)
		}
		defer s.g.largeReads.give()
	}
	return s.hold(ctx, holding, bytes)
}

// fetchAdmitted repeats a fetch with request memory if its result is large.
func (s *session) fetchAdmitted(ctx context.Context, topic *broker.Topic, request fetchRequest, limits pageLimits, holding *admission.Holding) (message[fetchResult], error) {
	if holding.Bytes() > 0 {
		request.Wait, request.Probe = 0, false
	}
	response, err := s.g.fetch(ctx, topic, request)
	if err != nil || !response.Body.Withheld || limits.probeOnly {
		return response, err
	}
	if err := s.holdPage(ctx, holding, pageFactor*max(request.BytesMax, response.Body.WithheldBytes)); err != nil {
		return response, err
	}
	request.Offset, request.Epoch, request.Wait, request.Probe = response.Body.Offset, response.Body.Epoch, 0, false
	return s.g.fetch(ctx, topic, request)
}

func (g *Gateway) fetch(ctx context.Context, topic *broker.Topic, request fetchRequest) (response message[fetchResult], err error) {
	until := time.Now().Add(request.Wait)
	ctx, cancel := context.WithDeadline(ctx, until.Add(operationTimeout))
	defer cancel()
	err = g.retry(ctx, func() error {
		leader, err := g.leaderOf(topic, request.Partition)
		if err == nil {
			request.Wait = max(time.Until(until), 0)
			response, err = g.fetchFrom(ctx, leader, request)
		}
		return inPartition(err, topic.Name, request.Partition)
	})
	response.Body.Epoch = cmp.Or(response.Body.Epoch, request.Epoch)
	if index := response.Body.SourcesIndex; err == nil && index != 0 {
		err = g.Broker.AwaitIndex(ctx, index)
	}
	if err == nil {
		err = g.awaitAccess(ctx, response.Body.Access)
	}
	return response, err
}

// fetchFrom waits at the leader if a connection for that is free, and otherwise polls.
func (g *Gateway) fetchFrom(ctx context.Context, leader int32, request fetchRequest) (message[fetchResult], error) {
	wait := request.Wait
	if wait == 0 || leader == g.Broker.NodeID() {
		return g.calls.fetch.call(ctx, leader, message[fetchRequest]{Body: request})
	}
	if waits := g.forwarding.to(leader).waits; waits.tryTake() {
		until := time.Now().Add(wait)
		response, err := g.calls.fetch.forward(ctx, leader, message[fetchRequest]{Body: request})
		if ctx.Err() != nil { // the leader keeps its end open until the wait is over
			time.AfterFunc(time.Until(until), waits.give)
		} else {
			waits.give()
		}
		return response, err
	}
	request.Wait = 0
	response, err := g.calls.fetch.call(ctx, leader, message[fetchRequest]{Body: request})
	if err == nil && !response.Body.Withheld && len(response.batches[0]) == 0 {
		err = g.sleep(ctx, min(wait, pollPause))
	}
	return response, err
}

func (g *Gateway) serveFetch(ctx context.Context, request message[fetchRequest]) (response message[fetchResult], err error) {
	q, result := &request.Body, &response.Body
	topic, err := g.Broker.TopicByID(q.Topic)
	if err = cmp.Or(context.Cause(ctx), err); err != nil {
		return response, err
	}
	if result.Offset, err = g.resolveOffset(ctx, topic, q); err != nil {
		return response, err
	}
	if q.Confirm {
		if err := g.Broker.ConfirmInherited(ctx, topic, q.Partition, result.Offset); err != nil {
			return response, err
		}
	}
	f, done := g.Broker.NewFetch(), make(chan struct{})
	defer f.Release()
	f.BytesMin, f.BytesMax, f.Wait, f.ReadCommitted, f.Done = 1, q.BytesMax, q.Wait, !q.Uncommitted, func(*broker.Fetch) { close(done) }
	if q.Probe {
		f.BytesMax = min(f.BytesMax, probeBytes)
	}
	part := f.Add()
	part.Topic, part.Partition, part.Offset, part.BytesMax = topic, q.Partition, result.Offset, f.BytesMax
	part.LastFetchedEpoch = q.Epoch - 1
	f.Start(ctx)
	select {
	case <-done:
	case <-ctx.Done():
		f.Cancel()
		<-done
		return response, context.Cause(ctx)
	}
	if part.Diverges {
		return response, errDiverged(part)
	}
	if errors.Is(part.Err, broker.ErrOffsetOutOfRange) {
		return response, g.errOutOfRange(ctx, part)
	}
	if part.Err != nil {
		return response, part.Err
	}
	if part.Withheld { // an empty page would say that the record does not exist
		return response, fail(extension.ErrUnavailable, "the sources of the dead letters in %s-%d are not recorded yet", topic.Name, q.Partition)
	}
	result.Start, result.HighWatermark = part.Start, part.HighWatermark
	if q.Epoch == 0 && (part.Bytes == 0 || q.Offset == extension.Latest) { // otherwise the reader gets one from a batch
		result.Epoch = g.epochBefore(ctx, part)
	}
	if q.Probe && part.Bytes > 0 && (part.Bytes > probeBytes || q.BytesMax > probeBytes && hasMore(part, q.Uncommitted)) {
		result.Withheld, result.WithheldBytes = true, part.Bytes
		return response, nil
	}
	for _, a := range part.Aborted {
		result.Aborted = append(result.Aborted, abortedTransaction{a.ProducerID, a.First})
	}
	response.batches, result.SourcesIndex = [][]byte{q.loan.join(part.Batches, part.Bytes)}, g.Broker.CopySourcesIndex(topic)
	if len(response.batches[0]) > 0 {
		result.Access = g.accessVersion(g.Broker.Image())
	}
	return response, nil
}

// errOutOfRange says on which side of the log a part's offset lies, and which offsets are valid.
func (g *Gateway) errOutOfRange(ctx context.Context, part *broker.FetchPart) error {
	start, startErr := g.Broker.ListOffset(ctx, part.Topic, part.Partition, broker.LeaderEpochAny, broker.TimestampEarliest)
	end, endErr := g.Broker.ListOffset(ctx, part.Topic, part.Partition, broker.LeaderEpochAny, broker.TimestampLatest)
	finding := "is not in the log"
	if startErr == nil && endErr == nil {
		if part.Offset < start.Offset {
			finding = "has been deleted"
		} else if part.Offset > end.Offset {
			finding = "does not exist yet"
		}
		finding += fmt.Sprintf("; a read can start at offsets %d to %d", start.Offset, end.Offset)
	}
	return fail(extension.ErrOutOfRange, "offset %d of %s-%d %s", part.Offset, part.Topic.Name, part.Partition, finding)
}

func (g *Gateway) resolveOffset(ctx context.Context, topic *broker.Topic, q *fetchRequest) (int64, error) {
	if q.Offset >= 0 {
		return q.Offset, nil
	}
	list, timestamp := g.Broker.ListStableOffset, broker.TimestampEarliest
	if q.Uncommitted {
		list = g.Broker.ListOffset
	}
	if q.Offset != extension.Earliest {
		timestamp = broker.TimestampLatest
	}
	listed, err := list(ctx, topic, q.Partition, broker.LeaderEpochAny, timestamp)
	if err != nil || q.Offset != afterOutage {
		return listed.Offset, err
	}
	_, end, err := g.Broker.EpochEnd(ctx, topic, q.Partition, broker.LeaderEpochAny, q.OutageEpoch)
	if err != nil {
		return 0, err
	}
	if end < 0 {
		return 0, fail(extension.ErrOutOfRange, "the log of %s-%d has no leader epoch %d", topic.Name, q.Partition, q.OutageEpoch)
	}
	if q.Uncommitted {
		return min(end, listed.Offset), nil
	}
	// The transactions that were open at the outage may have committed since, and may begin before the log does.
	start, err := list(ctx, topic, q.Partition, broker.LeaderEpochAny, broker.TimestampEarliest)
	return min(end, listed.Offset, max(topic.LocalLog(q.Partition).StableAt(end), start.Offset)), err
}

// hasMore reports whether readable records follow the fetched ones.
func hasMore(part *broker.FetchPart, uncommitted bool) bool {
	end := part.LastStable
	if uncommitted {
		end = part.HighWatermark
	}
	batches, _ := splitBatches(part.Batches)
	return len(batches) == 0 || batches[len(batches)-1].LastOffset()+1 < end
}

func (g *Gateway) sleep(ctx context.Context, pause time.Duration) error {
	select {
	case <-time.After(pause):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-g.draining.Done():
		return public(ctx, errStopping)
	}
}
