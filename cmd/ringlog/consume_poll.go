package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/pacing"
)

// refusalPause lies between two polls while the broker answers with errors that may pass: the client, told to hand them
// out, asks again as soon as they are taken.
const refusalPause = 100 * time.Millisecond

// backoffMin and backoffMax are the Kafka client's default bounds of the wait before it repeats a failed request.
const backoffMin, backoffMax = 250 * time.Millisecond, 5 * time.Second

// idleCheck is how long consume waits for records before it checks on its topics, the cluster and the group.
const idleCheck = time.Second

// poller waits for the records of a topic. The client looks for a lost broker for ever, and asks again whatever the
// answer was. That is right for somebody who follows a topic, and who is told of an outage; a command that has an end must reach it, so it
// gives up when no broker answers, or none has an answer but errors, for --timeout.
type poller struct {
	app    *application
	client *kgo.Client
	hasEnd bool

	refusedSince time.Time // when errors that may pass began; zero when the last answer was none
	refusedLast  time.Time // the latest of those errors, for a queue
	quietSince   time.Time // when the current series of idle polls began
	// stalled is why reads from a leader have failed for --timeout. See checkStall.
	stalled atomic.Pointer[error]
}

// poll returns what the client has fetched, errors too. Without records it returns after idleCheck, with idle set, but once
// per --timeout it checks on the brokers instead. It returns an error when it gives up. A recordsMax of 0 is no limit.
func (p *poller) poll(ctx context.Context, recordsMax int) (fetches kgo.Fetches, idle bool, err error) {
	if p.quietSince.IsZero() {
		p.quietSince = time.Now()
	}
	polling, cancel := context.WithTimeout(ctx, min(idleCheck, p.app.timeout))
	fetches = p.client.PollRecords(polling, recordsMax)
	quiet := polling.Err() != nil && ctx.Err() == nil && fetches.NumRecords() == 0
	cancel()
	if err := p.checkStall(quiet); err != nil {
		return nil, false, err
	}
	if !quiet {
		p.quietSince = time.Time{}
		return fetches, false, nil
	}
	p.client.AllowRebalance()
	if time.Since(p.quietSince) < p.app.timeout {
		return nil, true, nil
	}
	p.quietSince, p.refusedSince = time.Time{}, time.Time{}
	switch err := p.ping(ctx); {
	case err == nil || ctx.Err() != nil:
		return nil, false, nil
	case isLoginRejection(err):
		return nil, false, err
	case p.hasEnd:
		return nil, false, p.app.unreachable(err)
	default:
		fmt.Fprintf(p.app.errorOutput, "%v; waiting for a response\n", p.app.unreachable(err))
	}
	return nil, false, p.awaitBroker(ctx)
}

// backoff is the client's wait after a number of failures in a row. It stays well below --timeout, because poll takes a
// silence of that length for the end of the errors.
func (p *poller) backoff(failures int) time.Duration {
	const doublingsMax = 5
	wait := min(backoffMin<<min(max(failures-1, 0), doublingsMax), backoffMax, p.app.timeout/2)
	return wait - rand.N(wait/5+1) // consumers that failed together do not return together
}

// awaitBroker returns when a broker responds or ctx ends. It fails if the login is rejected.
func (p *poller) awaitBroker(ctx context.Context) error {
	for ; ctx.Err() == nil; p.pause(ctx) {
		switch err := p.ping(ctx); {
		case err == nil:
			fmt.Fprintf(p.app.errorOutput, "a broker answers again: resuming\n")
			return nil
		case isLoginRejection(err):
			return err
		}
	}
	return nil
}

// ping asks whether any broker answers within --timeout.
func (p *poller) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, p.app.timeout)
	defer cancel()
	return p.client.Ping(ctx)
}

func (p *poller) pause(ctx context.Context) {
	pacing.Sleep(ctx, refusalPause)
}

// judge looks at the errors among what was fetched, once its records are printed. Damage will not pass, although the protocol
// counts it among what may: a batch can be damaged on its way too.
func (p *poller) judge(ctx context.Context, fetches kgo.Fetches, spans map[topicPartition]*span, inGroup bool) error {
	var passing error
	for _, failed := range fetches.Errors() {
		span := spans[topicPartition{failed.Topic, failed.Partition}]
		err := fmt.Errorf("reading %s, partition %d: %w", failed.Topic, failed.Partition, failed.Err)
		if failed.Topic == "" { // an error of the whole client, such as a rejected login
			err = failed.Err
		} else if failed.Partition < 0 {
			err = fmt.Errorf("reading %s: %w", failed.Topic, failed.Err)
		}
		_, rejoins := errors.AsType[*kgo.ErrGroupSession](failed.Err)
		switch {
		case rejoins && (isUnreachable(failed.Err) || errors.Is(failed.Err, kerr.UnknownMemberID) || errors.Is(failed.Err, kerr.IllegalGeneration)):
			passing = failed.Err
		case rejoins && !kerr.IsRetriable(failed.Err):
			return failed.Err
		case errors.Is(failed.Err, context.Canceled), errors.Is(failed.Err, context.DeadlineExceeded): // of the poll itself
		case failed.Partition >= 0 && span == nil: // done with
		case inGroup && errors.Is(failed.Err, kerr.OffsetOutOfRange): // see passGaps
		case errors.Is(failed.Err, kerr.CorruptMessage):
			return damagedFailure(failed.Topic, failed.Partition, span.next)
		case !kerr.IsRetriable(failed.Err):
			return err
		default:
			passing = err
		}
	}
	if passing == nil {
		p.refusedSince = time.Time{}
		return nil
	}
	if p.refusedSince.IsZero() {
		p.refusedSince = time.Now()
	}
	// A topic that was deleted never comes back under its id.
	if (p.hasEnd || errors.Is(passing, kerr.UnknownTopicID)) && time.Since(p.refusedSince) >= p.app.timeout {
		return passing
	}
	p.pause(ctx)
	return nil
}

// damagedFailure says that the records of a partition from offset on are not what was written.
func damagedFailure(topic string, partition int32, offset int64) error {
	return &failure{exitDamaged, fmt.Errorf("partition %d of topic %q is damaged at offset %d: the broker does not serve what is stored there", partition, topic, offset),
		fmt.Sprintf("the broker repairs them if another copy is intact; for the offsets and the remedy: ringlog cluster status\n"+
			"skip them: ringlog consume %s --partition %d --from OFFSET", topic, partition)}
}
