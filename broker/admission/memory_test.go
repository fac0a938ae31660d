package admission

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"
)

type conn struct{ closed chan error }

func newConn() conn { return conn{make(chan error, 1)} }

func (c conn) Close(reason error) { c.closed <- reason }

// Who asks for memory that is not there waits in line, a small one behind a large one; one that gives up
// lets the next go on; and what wants more than there is at all is given everything, alone.
func TestLargeRequestsWaitInLine(t *testing.T) {
	m := New(100)
	var first, second, third, last Holding
	if err := m.Take(t.Context(), &first, 70); err != nil {
		t.Fatal(err)
	}
	impatient, giveUp := context.WithCancel(t.Context())
	line := func(ctx context.Context, h *Holding, bytes int64) <-chan error {
		done, before := make(chan error, 1), m.Waiting()
		go func() { done <- m.Take(ctx, h, bytes) }()
		for m.Waiting() == before {
			runtime.Gosched()
		}
		return done
	}
	large, small := line(impatient, &second, 90), line(t.Context(), &third, 20)
	giveUp()
	if err := <-large; !errors.Is(err, context.Canceled) {
		t.Errorf("the one that gave up: %v", err)
	}
	if err := <-small; err != nil || third.bytes != 20 {
		t.Errorf("the one behind it: %v, %d bytes", err, third.bytes)
	}
	whole := line(t.Context(), &last, 1000)
	m.Give(&first)
	if m.Waiting() != 1 {
		t.Error("all of the memory was granted while some was in use")
	}
	m.Give(&third)
	if err := <-whole; err != nil || last.bytes != 100 {
		t.Errorf("the one that wants more than there is: %v, %d bytes", err, last.bytes)
	}
	m.Give(&last)
	m.Give(&second) // holds nothing
	if m.mu.used != 0 || m.mu.waits != 3 {
		t.Errorf("%d bytes are in use after all, %d requests have waited", m.mu.used, m.mu.waits)
	}
}

// While others wait, the connection goes whose answer has been unread for longest; one that is fresh
// has its second first, and nobody goes when nobody waits.
func TestAnUnreadAnswerMakesPlace(t *testing.T) {
	m := New(100)
	first, second := newConn(), newConn()
	var older, newer Holding
	m.Answered(&older, first, 60)
	m.Answered(&newer, second, 40)
	m.evict(older.since.Add(unreadMin - 1))
	if len(first.closed)+len(second.closed) > 0 {
		t.Fatal("a connection was closed before its time")
	}
	m.evict(older.since.Add(unreadMin))
	if reason := <-first.closed; !errors.Is(reason, errUnread) {
		t.Errorf("the first is closed by %v", reason)
	}
	if len(second.closed) > 0 {
		t.Error("the other one is closed too")
	}
	m.Give(&older)
	m.evict(newer.since.Add(unreadMin))
	if reason := <-second.closed; !errors.Is(reason, errUnread) {
		t.Errorf("the second is closed by %v", reason)
	}
	m.Give(&newer)
	m.evict(time.Now().Add(time.Hour)) // nothing is left
	if m.mu.used != 0 || m.mu.evicted != 2 {
		t.Errorf("%d bytes are in use, %d were evicted", m.mu.used, m.mu.evicted)
	}
}

// A client that reads its answer, however slowly, is not cut off for others who wait; unless it stops, or has had its time.
func TestAnAnswerThatIsReadIsLeftAlone(t *testing.T) {
	m := New(100)
	slow, absent := newConn(), newConn()
	var read, unread Holding
	m.Answered(&read, slow, 60)
	m.Answered(&unread, absent, 40)
	m.Progress(&read)
	m.evict(unread.read.Add(unreadMin))
	if len(slow.closed) != 0 || len(absent.closed) != 1 {
		t.Fatalf("of the one that reads %d connections are closed, of the other %d", len(slow.closed), len(absent.closed))
	}
	m.Give(&unread)
	m.evict(read.read.Add(readPauseMax - 1))
	if len(slow.closed) != 0 {
		t.Error("a client that pauses is cut off")
	}
	last := read.read
	read.since = read.since.Add(-readMax)
	m.Progress(&read) // too late
	m.evict(last.Add(readPauseMax))
	if len(slow.closed) != 1 {
		t.Error("a client that has had its time is not cut off")
	}
	m.Give(&read)
}
