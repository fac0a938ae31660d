package gateway

// A fetch cannot wait at several leaders with requests that lock, because each could give it all the jobs that it has
// asked for. The waiting fetches of a worker therefore stand in line on this node, and share one watch at each leader
// (see broker.ShareFetch). When a watch finds jobs, the first fetch locks at that leader, and the watch begins again.

import (
	"context"
	"slices"
	"sync"
	"time"
)

// watchTime is the wait of a watch. It is below the timeout of a call to another node.
const watchTime = 5 * time.Second

// jobLines has a line for each worker with waiting fetches. mu also guards the lines.
type jobLines struct {
	mu    sync.Mutex
	lines map[worker]*jobLine
}

type jobLine struct {
	// ctx ends when the line is empty.
	ctx     context.Context
	cancel  context.CancelFunc
	waiters []*jobWaiter
	// led and epoch are those of the latest fetch. A leader is in watched for as long as it has a goroutine.
	led     map[int32][]int32
	epoch   int32
	watched map[int32]bool
}

// jobWaiter is a fetch in line.
type jobWaiter struct {
	worker worker
	line   *jobLine
	// turns has at most one turn, which the fetch must finish. busy is set until then.
	turns chan jobTurn
	busy  bool
}

// jobTurn says that a leader probably has jobs.
type jobTurn struct {
	leader int32
	// found receives whether it had any.
	found chan bool
}

// joinLine puts a fetch in line, until it calls leaveLine.
func (g *Gateway) joinLine(of worker) *jobWaiter {
	t := &g.jobLines
	t.mu.Lock()
	defer t.mu.Unlock()
	line := t.lines[of]
	if line == nil {
		line = &jobLine{watched: map[int32]bool{}}
		line.ctx, line.cancel = context.WithCancel(g.draining)
		t.lines[of] = line
	}
	w := &jobWaiter{worker: of, line: line, turns: make(chan jobTurn, 1)}
	line.waiters = append(line.waiters, w)
	return w
}

func (g *Gateway) leaveLine(w *jobWaiter) {
	t := &g.jobLines
	t.mu.Lock()
	defer t.mu.Unlock()
	w.line.waiters = slices.DeleteFunc(w.line.waiters, func(other *jobWaiter) bool { return other == w })
	select {
	case turn := <-w.turns:
		turn.found <- true // for the next in line
	default:
	}
	if len(w.line.waiters) == 0 {
		w.line.cancel()
		delete(t.lines, w.worker)
	}
}

// lockInLine waits up to request.Wait for the fetch's turn, and then locks jobs. led has the partitions of each leader.
func (g *Gateway) lockInLine(ctx context.Context, w *jobWaiter, led map[int32][]int32, request lockRequest, lock func(leader int32) (lockResult, error)) (lockResult, error) {
	t := &g.jobLines
	t.mu.Lock()
	w.line.led, w.line.epoch = led, request.Epoch
	w.busy = len(w.turns) > 0
	for leader := range led {
		if !w.line.watched[leader] {
			w.line.watched[leader] = true
			go g.watchLeader(w.worker, w.line, leader)
		}
	}
	t.mu.Unlock()
	select {
	case turn := <-w.turns:
		if led[turn.leader] == nil {
			turn.found <- false
			return lockResult{}, nil
		}
		locked, err := lock(turn.leader)
		turn.found <- len(locked.Parts) > 0
		return locked, err
	case <-time.After(request.Wait):
		return lockResult{}, nil
	case <-ctx.Done():
		return lockResult{}, ctx.Err()
	case <-g.draining.Done():
		return lockResult{}, errStopping
	}
}

// watchLeader gives out turns for one leader. If it cannot watch, because of an error or a node that is stopping or
// runs release 0.9.0, it gives one periodically.
func (g *Gateway) watchLeader(of worker, line *jobLine, leader int32) {
	t := &g.jobLines
	for found := false; ; {
		t.mu.Lock()
		request := lockRequest{Worker: of, Epoch: line.epoch, Partitions: line.led[leader], Wait: watchTime, Watch: true}
		if request.Partitions == nil || line.ctx.Err() != nil {
			delete(line.watched, leader)
			t.mu.Unlock()
			return
		}
		t.mu.Unlock()
		result := g.watchAt(line.ctx, leader, request)
		watched := result.Watched
		if !watched && !found {
			_ = g.sleep(line.ctx, retryPauseMax) // the loop checks the context
		}
		if found = false; watched && !result.Offered {
			continue
		}
		if turn, ok := t.giveTurn(line, leader); ok {
			found = <-turn.found
		}
		if !found { // for example, every fetch in line is locking at another leader
			_ = g.sleep(line.ctx, retryPauseMin)
		}
	}
}

// watchAt returns the zero result if it cannot watch. The fetch that then gets a turn reports the error.
func (g *Gateway) watchAt(ctx context.Context, leader int32, request lockRequest) (result lockResult) {
	_ = g.run(ctx, operationTimeout, func(ctx context.Context) (err error) {
		var response message[lockResult]
		if leader == g.Broker.NodeID() {
			response, err = g.serveLock(ctx, message[lockRequest]{Body: request})
		} else if waits := g.forwarding.to(leader).waits; waits.tryTake() {
			defer waits.give()
			response, err = g.calls.lock.forward(ctx, leader, message[lockRequest]{Body: request})
		}
		if err == nil {
			result = response.Body
		}
		return err
	})
	return result
}

func (t *jobLines) giveTurn(line *jobLine, leader int32) (turn jobTurn, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := slices.IndexFunc(line.waiters, func(w *jobWaiter) bool { return !w.busy })
	if at < 0 {
		return turn, false
	}
	turn = jobTurn{leader, make(chan bool, 1)}
	line.waiters[at].busy = true
	line.waiters[at].turns <- turn
	return turn, true
}
