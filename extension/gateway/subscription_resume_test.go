package gateway

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/extension"
)

// nextError returns the error, or nil, with which a new loop begins.
func (h *hubTest) nextError(sub extension.Subscription) (err error) {
	for _, err = range sub.Records(h.ctx) {
		break
	}
	return err
}

func (h *hubTest) expectOutOfRange(err error, topic string, partition int32) *extension.Error {
	h.Helper()
	failure, ok := errors.AsType[*extension.Error](err)
	if !ok || failure.Code != extension.ErrOutOfRange || failure.Topic != topic || failure.Partition != partition {
		h.Fatalf("got %#v, want ErrOutOfRange in %s-%d", err, topic, partition)
	}
	return failure
}

func TestTrimmedCursorIsReportedOnceByTheLoop(t *testing.T) {
	for _, selection := range []extension.Selection{{Match: matchAll}, {Topics: []string{"t"}}, {}} {
		withHub(t, func(h *hubTest) {
			mustSucceed(h.T, h.log.CreateTopic(h.ctx, "t", extension.TopicConfig{Partitions: 2}))
			selection.Cursors = h.follow(extension.Selection{Match: matchAll}).Cursors()
			running := h.follow(extension.Selection{Cursors: selection.Cursors[1:]})
			h.put("t", 1, "lost", "kept")
			h.expect(h.follow(selection), "t-1@0 lost") // the cache now has the record
			_, err := h.log.Trim(h.ctx, "t", 1, 1)
			mustSucceed(h.T, err)

			selection.Cursors = h.follow(selection).Cursors() // no loop has reported the gap, so it must not be skipped
			resumed := h.follow(selection)
			h.expectOutOfRange(h.nextError(resumed), "t", 1)
			h.put("t", 0, "other")
			h.expect(resumed, "t-0@0 other", "t-1@1 kept")

			<-time.After(3 * chunkIdleMax)
			h.expectOutOfRange(h.nextError(running), "t", 1)
			_, err = h.log.Await(h.ctx, 0, selection.Cursors[1])
			h.expectOutOfRange(err, "t", 1)
			selection.RequireInRange = true
			_, err = h.log.Follow(h.ctx, selection)
			h.expectOutOfRange(err, "t", 1)
			for _, err = range h.log.Subscribe(h.ctx, "t", 1, 0) {
			}
			h.expectOutOfRange(err, "t", 1)
		})
	}
}

func TestCursorPastTheEndClaimsNoTruncation(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "a", "b")
		cursors := h.follow(extension.Selection{Match: matchAll}).Cursors()
		cursors[0].Offset = 99
		sub := h.follow(extension.Selection{Cursors: cursors})
		failure := h.expectOutOfRange(h.nextError(sub), "t", 0)
		if want := "offset 99 of t-0 is past the end of the log, which is at offset 2"; failure.Message != want {
			h.Errorf("got %q, want %q", failure.Message, want)
		}
		h.put("t", 0, "c")
		h.expect(sub, "t-0@2 c")
	})
}

func TestRunningSubscriptionsOfAConnectionAreBounded(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "old")
		_, s := h.connect()
		selection := extension.Selection{Topics: []string{"t"}}
		late, err := s.Follow(h.ctx, selection)
		mustSucceed(h.T, err)
		for range loopsMax {
			sub, err := s.Follow(h.ctx, selection)
			mustSucceed(h.T, err)
			h.loops.Go(func() {
				if err := h.nextError(sub); err != nil {
					h.Error(err)
				}
			})
		}
		synctest.Wait()
		_, err = s.Follow(h.ctx, selection)
		for _, err := range []error{err, h.nextError(late)} {
			if !errors.Is(err, extension.ErrTooLarge) || !strings.Contains(err.Error(), "10000 subscriptions") {
				h.Errorf("beyond the limit: %v", err)
			}
		}
		other := h.follow(selection)
		h.put("t", 0, "new")
		h.expect(other, "t-0@1 new")
		h.loops.Wait()
		h.expect(late, "t-0@1 new")
	})
}
