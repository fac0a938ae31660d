package coord_test

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"ringlog/group/coord"
)

// inStep is a request that a ledger runs as its step.
type inStep func(*coord.Effects)

const workers = 4

// apart are partitions on different workers. One broker of four would lead them all.
var apart = [workers]int32{0, 4, 8, 48}

// leadingScene has one loaded partition for each of four workers, also if o asks for fewer.
func leadingScene(t *testing.T, o coord.Options) *scene {
	s := newScene(t, o)
	for _, partition := range apart {
		s.runtime.Lead(partition, 1)
		s.must(partition, &read{})
	}
	return s
}

// block keeps a partition's worker in a step until release is called.
func (s *scene) block(partition int32) (release func()) {
	entered, leave := make(chan reply, 1), make(chan struct{})
	release = sync.OnceFunc(func() { close(leave) })
	s.Cleanup(release)
	s.ask(partition, inStep(func(*coord.Effects) { entered <- reply{}; <-leave }))
	s.wait(entered)
	return release
}

func TestBusyWorkerDoesNotDelayOthers(t *testing.T) {
	s := leadingScene(t, coord.Options{Workers: workers})
	for _, partition := range apart[1:] {
		s.block(partition)
	}
	if sum := s.must(0, &add{3}); sum != int64(3) {
		t.Errorf("sum %v", sum)
	}
}

func TestMachinesMayShareStateByDefault(t *testing.T) {
	s := leadingScene(t, coord.Options{})
	release := s.block(0)
	var got, want []int32
	var last <-chan reply
	for n := range int32(100) {
		want, last = append(want, n), s.ask(apart[n%workers], inStep(func(*coord.Effects) { got = append(got, n) }))
	}
	release()
	if s.wait(last); !slices.Equal(got, want) {
		t.Errorf("steps ran in the order %v", got)
	}
}

func TestWorkersShareTheRequestLimit(t *testing.T) {
	s := leadingScene(t, coord.Options{Workers: workers, RequestsMax: 80})
	for range 2 { // the second round needs every place back
		var releases []func()
		var asked []<-chan reply
		for worker, want := range []int{50, 60, 70, 80} {
			releases = append(releases, s.block(apart[worker]))
			for range 100 {
				asked = append(asked, s.ask(apart[worker], &read{}))
			}
			if got := s.runtime.Waiting(); got != want {
				t.Fatalf("%d requests wait after flooding worker %d, want %d", got, worker, want)
			}
		}
		for _, release := range releases {
			release()
		}
		asked = slices.DeleteFunc(asked, func(r <-chan reply) bool { return errors.Is(s.wait(r).err, coord.ErrUnavailable) })
		if len(asked) != 80 {
			t.Fatalf("%d requests were served", len(asked))
		}
	}
}

func TestWorkersShareMemoryLimitAndMetrics(t *testing.T) {
	s := leadingScene(t, coord.Options{Workers: workers, HeldBytesMax: 100})
	for _, partition := range apart {
		s.must(partition, &add{25})
		if got := s.must(0, &full{}); got != (partition == apart[workers-1]) {
			t.Errorf("full is %v after partition %d", got, partition)
		}
	}
	if m := s.runtime.Metrics(); m.Requests.Load() != 3*workers || m.Appends.Load() != workers || m.AppendedRecords.Load() != workers {
		t.Errorf("metrics: %+v", m)
	}
}

func TestWorkersShareTheLogLimit(t *testing.T) {
	var text strings.Builder
	s := leadingScene(t, coord.Options{Workers: workers, Logger: slog.New(slog.NewTextHandler(&text, nil))})
	for n := range int32(200) {
		s.ask(apart[n%workers], inStep(func(e *coord.Effects) { e.Event("member lost") }))
	}
	s.runtime.Close()
	if lines := strings.Count(text.String(), "member lost"); lines != 20 {
		t.Errorf("%d lines", lines)
	}
}

func TestWorkersGetNoticesInOneOrder(t *testing.T) {
	const senders, each = 4, 5000
	s := leadingScene(t, coord.Options{Workers: workers})
	var sending sync.WaitGroup
	for sender := range senders {
		sending.Go(func() {
			for range each {
				s.runtime.Notify(&tell{fmt.Sprint(sender)})
			}
		})
	}
	sending.Wait()
	first := s.must(0, &told{}).([]string)
	for _, partition := range apart {
		if got := s.must(partition, &told{}).([]string); len(got) != senders*each || !slices.Equal(got, first) {
			t.Errorf("partition %d has %d notices, or another order", partition, len(got))
		}
	}
}

func TestCloseRespondsOnEveryWorker(t *testing.T) {
	s := leadingScene(t, coord.Options{Workers: workers})
	var parked []<-chan reply
	for _, partition := range append(apart[:], -1) {
		parked = append(parked, s.ask(partition, &park{math.MaxInt64 - 1}))
	}
	s.runtime.Close()
	for _, replies := range parked {
		if r := s.wait(replies); !errors.Is(r.err, coord.ErrNotCoordinator) {
			t.Errorf("got %v", r)
		}
	}
}
