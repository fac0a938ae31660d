package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// doorway passes connections on to a broker once it is open, and until then closes them, as a machine does whose
// broker has not started.
type doorway struct {
	address string
	open    atomic.Bool
	closed  atomic.Int64 // connections
	enough  atomic.Int64 // closed connections, after which it opens; 0 is never
}

func newDoorway(t *testing.T, behind string) *doorway {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	d := &doorway{address: listener.Addr().String()}
	go func() {
		for {
			outside, err := listener.Accept()
			if err != nil {
				return
			}
			if !d.open.Load() {
				_ = outside.Close()
				if closed := d.closed.Add(1); closed == d.enough.Load() {
					d.open.Store(true)
				}
				continue
			}
			inside, err := net.Dial("tcp", behind)
			if err != nil {
				_ = outside.Close()
				continue
			}
			go func() { _, _ = io.Copy(inside, outside); _ = inside.Close() }()
			go func() { _, _ = io.Copy(outside, inside); _ = outside.Close() }()
		}
	}()
	return d
}

// TestWaitGoesOnTryingUntilABrokerAnswers: a script starts a broker and uses it in its next line. Without --wait the
// command fails at once, with the exit code that says so.
func TestWaitGoesOnTryingUntilABrokerAnswers(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	door := newDoorway(t, broker.Address)
	s := script{variables: map[string]string{"RINGLOG_BROKERS": door.address}}

	if _, complaint, code := s.execute(t, strings.NewReader(""), "topic", "list"); code != exitUnreachable {
		t.Fatalf("exit code %d, %s", code, complaint)
	}
	door.enough.Store(2*door.closed.Load() + 1) // more than one attempt takes
	var topics []topicSummary
	output := succeed(t, s, "", "topic", "list", "--wait", "1m", "--json")
	if err := json.Unmarshal([]byte(output), &topics); err != nil || !door.open.Load() {
		t.Errorf("%q after %d closed connections: %v", output, door.closed.Load(), err)
	}
}

// TestABrokerThatHangsIsNotCalledAbsent: the kernel takes connections for a stopped process, and to start another broker
// would not help.
func TestABrokerThatHangsIsNotCalledAbsent(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0") // nobody accepts
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	address := listener.Addr().String()
	testenv.WithGrowingTimeout(t, 300*time.Millisecond, func(timeout time.Duration) error {
		_, complaint, code := script{}.execute(t, strings.NewReader(""), "topic", "list", "--brokers", address, "--timeout", timeout.String())
		if !strings.Contains(complaint, fmt.Sprint(address, " accepts connections, and does not answer within ", timeout)) {
			return errors.New(complaint)
		}
		if code != exitUnreachable || strings.Contains(complaint, "ringlog serve") {
			t.Errorf("exit code %d, %s", code, complaint)
		}
		requireAll(t, complaint, "ringlog doctor")
		return nil
	})
}
