package queuetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
	"ringlog/group/redrive"
)

// expiredQueue has dead letters of values, whose records are gone.
func (s site) expiredQueue(t *testing.T, name string, values ...string) *queue {
	q := s.newQueue(t, name, 1)
	q.produce(values...)
	s.rejectAll(q)
	q.run("topic trim NAME --to end --yes")
	return q
}

func (s site) testConcurrentRepublishing(t *testing.T) {
	var values []string
	for i := range 300 {
		values = append(values, fmt.Sprintf("%03d", i))
	}
	q := s.expiredQueue(t, "raced", values...)
	var runs sync.WaitGroup
	for range 3 {
		runs.Go(func() {
			if _, message, code := q.try("queue redrive NAME --to NAME --execute"); code != 0 && !strings.Contains(message, "another re-drive") {
				t.Errorf("exit code %d: %s", code, message)
			}
		})
	}
	runs.Wait()
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.raced 0 0 0 0 0")
	q.wantLines("consume NAME --until end", values...)
}

// pausingConn calls before when a request has the text.
type pausingConn struct {
	net.Conn
	text   string
	before func()
}

func (c pausingConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(c.text)) {
		c.before()
	}
	return c.Conn.Write(p)
}

func (s site) testRedriveWhileAnotherRepublishes(t *testing.T) {
	q := s.expiredQueue(t, "held", "the-copy")
	paused, resume := make(chan struct{}), make(chan struct{})
	pause := sync.OnceFunc(func() {
		close(paused)
		<-resume
	})
	client := connect(t, s.Address, kgo.FetchMaxWait(metadataAge), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return pausingConn{conn, "the-copy", pause}, err
	}))
	ended := make(chan error, 1)
	go func() {
		ended <- queueadmin.Redrive(t.Context(), client, &redrive.Job{Group: q.name, DeadLetterTopic: "dlq.held", Execute: true, Patience: devcluster.Timeout}, q.name)
	}()
	select {
	case <-paused:
	case err := <-ended:
		t.Fatal(errors.Join(errors.New("the run has produced no copy"), err))
	}
	q.wantFailure("queue redrive NAME --from start --to NAME --execute", 5, "another re-drive of the queue is republishing")
	q.wantFailure("queue redrive NAME --skip-expired --execute", 5, "another re-drive of the queue is republishing")
	wantText(t, q.run("queue redrive NAME --to NAME"), "dlq.held 0 1 0 0 0")
	s.redriveInConsole(q, "source=NAME:0:0", http.StatusConflict, "No longer in the log")
	close(resume)
	check(t, <-ended)
	q.wantLines("consume NAME --until end", "the-copy")
}

func (s site) testRepublishingWithoutCopies(t *testing.T) {
	q := s.newQueue(t, "copyless", 1)
	q.run("config set group NAME errors.deadletterqueue.copy.record.enable=false")
	q.produce("a")
	s.rejectAll(q)
	q.run("topic trim NAME --to end --yes")
	for _, flags := range []string{"", "--execute", "--to NAME", "--to NAME --execute"} {
		_, message, _ := q.try("queue redrive NAME " + flags)
		if wantText(t, message, "the letter has no copy", "--skip-expired"); strings.Contains(message, "--to") {
			t.Errorf("%q: %s", flags, message)
		}
	}
	wantText(t, q.run("queue redrive NAME --to NAME --skip-expired --execute"), "dlq.copyless 0 0 1 0 0")
}
