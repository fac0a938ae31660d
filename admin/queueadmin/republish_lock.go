package queueadmin

// The queue makes sure that a job is re-driven once, but a copy is produced by the client, and only the position says
// that it was. A run that republishes therefore keeps others out by being the only member of the position's group. It
// joins with a protocol name of its own, so the coordinator rejects every other member, and every commit but its own.
// If the run is killed, its session times out.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/redrive"
	"ringlog/internal/base/pacing"
)

// ErrRepublishing means that another re-drive has the position for itself.
var ErrRepublishing = errors.New("another re-drive of the queue is republishing copies")

var errLockLost = errors.New("the re-drive lost contact with the coordinator for too long, so another one may have taken over")

const (
	lockSession = 10 * time.Second
	// lockSessionFallback is the default of Kafka's consumers, for a broker that does not allow lockSession.
	lockSessionFallback   = 45 * time.Second
	lockHeartbeatInterval = time.Second
	lockRetryPause        = 250 * time.Millisecond
)

// republishLock is a membership in the group of a queue's position.
type republishLock struct {
	client *kgo.Client
	group  string
	// instance is random. It is also the name of the protocol.
	instance   string
	session    time.Duration
	member     string
	generation int32
}

// holding calls run while it has the lock, and cancels run's context if it loses the lock.
func (l *republishLock) holding(ctx context.Context, job *redrive.Job, run func(context.Context) error) error {
	l.group, l.instance, l.session = redrive.PositionGroup(job.Group), rand.Text(), lockSession
	defer l.leave(ctx, job.Patience) // also after a join without a response
	if err := l.acquire(ctx, job); err != nil {
		return fmt.Errorf("joining group %q: %w", l.group, err)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go l.heartbeat(ctx, stop)
	err := run(ctx)
	if err != nil && context.Cause(ctx) == errLockLost {
		return errLockLost
	}
	return err
}

// acquire waits long enough for the session of a killed run to end. A job that ignores the position does not wait,
// because it would repeat the copies of the run before it.
func (l *republishLock) acquire(ctx context.Context, job *redrive.Job) error {
	for began := time.Now(); ; {
		switch err := l.join(ctx, job.Patience); {
		case errors.Is(err, kerr.InvalidSessionTimeout) && l.session != lockSessionFallback:
			l.session = lockSessionFallback
		case !errors.Is(err, kerr.InconsistentGroupProtocol):
			return err
		case job.Again || time.Since(began) > l.session+lockHeartbeatInterval:
			return ErrRepublishing
		}
		if pacing.Sleep(ctx, lockRetryPause) != nil {
			return ctx.Err()
		}
	}
}

// join describes itself as a consumer without topics, which other tools can display.
func (l *republishLock) join(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout+l.session) // the first rebalance of a group is delayed
	defer cancel()
	const protocolType = "consumer"
	millis := int32(l.session.Milliseconds())
	join := kmsg.JoinGroupRequest{Group: l.group, InstanceID: &l.instance, SessionTimeoutMillis: millis, RebalanceTimeoutMillis: millis, ProtocolType: protocolType,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: l.instance, Metadata: new(kmsg.ConsumerMemberMetadata).AppendTo(nil)}}}
	joined, err := join.RequestWith(ctx, l.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	l.member, l.generation = joined.MemberID, joined.Generation
	sync := kmsg.SyncGroupRequest{Group: l.group, Generation: l.generation, MemberID: l.member, InstanceID: &l.instance, ProtocolType: new(protocolType), Protocol: &l.instance,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: l.member, MemberAssignment: new(kmsg.ConsumerMemberAssignment).AppendTo(nil)}}}
	synced, err := sync.RequestWith(ctx, l.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

// heartbeat calls stop once the coordinator has ended the session, or may have.
func (l *republishLock) heartbeat(ctx context.Context, stop context.CancelCauseFunc) {
	expiry := time.AfterFunc(l.session, func() { stop(errLockLost) })
	defer expiry.Stop()
	for ticks := time.Tick(lockHeartbeatInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
		sent := time.Now()
		request := kmsg.HeartbeatRequest{Group: l.group, Generation: l.generation, MemberID: l.member, InstanceID: &l.instance}
		if response, err := request.RequestWith(ctx, l.client); err == nil && response.ErrorCode == 0 {
			expiry.Reset(l.session - time.Since(sent))
		} else if err == nil && isFenced(kerr.ErrorForCode(response.ErrorCode)) {
			stop(errLockLost)
		}
	}
}

func isFenced(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration)
}

func (l *republishLock) leave(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(timeout, l.session))
	defer cancel()
	request := kmsg.LeaveGroupRequest{Group: l.group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: l.member, InstanceID: &l.instance}}}
	_, _ = request.RequestWith(ctx, l.client) // otherwise the session times out
}
