package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"testing"

	"ringlog/group/streams"
)

// modelThread is a client. It starts tasks at once and stops them late.
type modelThread struct {
	id, process           string
	instance              *string
	epoch, endpointsEpoch int32
	told, running         StreamsTasks
	mustReport            bool
	endpoints             []StreamsEndpointPartitions
}

func (th *modelThread) reset() {
	th.epoch, th.told, th.running = JoinEpoch, StreamsTasks{}, StreamsTasks{}
}

func (th *modelThread) revoke() {
	th.mustReport, th.running = th.mustReport || !th.running.equal(th.told), th.told
}

func (th *modelThread) request() *StreamsHeartbeat {
	q := streamsBeat(th.id, th.epoch, nil)
	if th.epoch == JoinEpoch {
		q = streamsJoin(th.id)
		q.ProcessID, q.Endpoint = new(th.process), &StreamsEndpoint{Host: th.process}
	} else if th.mustReport {
		q.Owned = new(th.running)
	}
	q.InstanceID, q.EndpointsEpoch, th.mustReport = th.instance, th.endpointsEpoch, true
	return q
}

func (th *modelThread) heartbeat(r streamsRig) {
	a := r.send(th.request())
	if errors.Is(a.Err, ErrInvalidRequest) {
		r.Fatal(a.Err)
	} else if a.Err != nil {
		th.reset()
		return
	}
	th.epoch, th.endpointsEpoch, th.mustReport = a.Epoch, a.EndpointsEpoch, a.Assignment != nil
	if a.Assignment != nil {
		th.told = *a.Assignment
		active := th.running.Active.Union(th.told.Active)
		th.running = StreamsTasks{active, th.running.Standby.Union(th.told.Standby).Minus(active)}
	}
	if a.Endpoints != nil {
		th.endpoints = a.Endpoints
	}
}

// checkThreads checks what members really run. A thread that the group has removed must be unable to commit.
func checkThreads(r streamsRig, threads []*modelThread) (active, copies int) {
	members, owners, holders := r.describe().Members, map[streams.Task]bool{}, map[taskCopy]bool{}
	for _, th := range threads {
		if !slices.ContainsFunc(members, func(m StreamsMemberDescription) bool { return m.MemberID == th.id }) {
			commit := r.commit("app", "in", 1)
			if commit.MemberID, commit.Generation, commit.MemberEpochs = th.id, th.epoch, true; r.committed(commit) == nil {
				r.Fatalf("%s committed after its removal", th.id)
			}
			continue
		}
		for _, task := range th.running.Active {
			owners[task] = true
		}
		for _, task := range th.running.all() {
			holders[taskCopy{th.process, task}] = true
		}
		if active, copies = active+len(th.running.Active), copies+th.running.count(); active != len(owners) || copies != len(holders) {
			r.Fatalf("%+v runs a task twice: %+v", th, members)
		}
	}
	return active, copies
}

func disturbThread(r streamsRig, random *rand.Rand, th *modelThread) {
	switch n := random.IntN(100); {
	case n < 50:
		th.heartbeat(r)
	case n < 70:
		th.revoke()
	case n < 76: // the response is lost
		r.send(th.request())
	case n < 80: // the coordinator fails with a part of the records stored
		stored := len(r.log)
		r.send(th.request())
		r.log = r.log[:stored+random.IntN(len(r.log)-stored+1)]
		r.restart()
	case n < 83:
		before := r.describe()
		r.log = latestRecords(r.log)
		if r.restart(); !reflect.DeepEqual(before, r.describe()) {
			r.Fatalf("a failover changed %+v to %+v", before, r.describe())
		}
	case n < 89: // restart, with or without leaving
		if th.epoch = LeaveEpoch; th.instance != nil {
			th.epoch = staticLeaveEpoch
		}
		if n > 83 {
			r.send(th.request())
		}
		*th = modelThread{id: fmt.Sprint(random.Uint64()), process: fmt.Sprint(random.IntN(3)), instance: th.instance}
	case n < 91:
		r.configure(fmt.Sprint("num.standby.replicas=", random.IntN(3)), fmt.Sprint("assignment.interval.ms=", 1000*random.IntN(2)))
	case n < 92:
		r.grow("in", int(r.machine.partitionCount("in"))+1)
		r.notify(&ImageChanged{Image: r.image})
	default:
		r.pass(random.Int64N(15_000))
	}
}

func TestStreamsModel(t *testing.T) {
	seeds := uint64(20)
	if os.Getenv("RINGLOG_SOAK") != "" {
		seeds = 1000
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, random := newStreamsRig(t, "num.standby.replicas=1"), rand.New(rand.NewPCG(seed, 0))
			threads := []*modelThread{{id: "a", process: "0"}, {id: "b", process: "0"}, {id: "c", process: "1"},
				{id: "d", process: "1", instance: new("i")}, {id: "e", process: "2", instance: new("j")}}
			for range 400 {
				disturbThread(r, random, threads[random.IntN(len(threads))])
				checkThreads(r, threads)
			}
			r.configure("num.standby.replicas=2")
			processes := map[string]bool{}
			for _, th := range slices.Repeat(threads, 20) {
				processes[th.process] = true
				th.heartbeat(r)
				th.revoke()
				r.pass(1000)
			}
			active, copies := checkThreads(r, threads)
			if d := r.describe(); d.State != stateStable || active != int(r.machine.partitionCount("in"))+4 || copies-active != 4*(len(processes)-1) {
				t.Fatalf("%d active tasks in %d copies after settling: %+v", active, copies, d)
			}
			for _, th := range threads {
				if want := r.machine.groups["app"].streams.endpoints(); len(want) != len(threads) ||
					!slices.Equal(sortedEndpoints(th.endpoints), sortedEndpoints(want)) {
					t.Fatalf("%s has endpoints %v, want %v", th.id, th.endpoints, want)
				}
			}
		})
	}
}

func sortedEndpoints(list []StreamsEndpointPartitions) (lines []string) {
	for _, endpoint := range list {
		lines = append(lines, fmt.Sprint(endpoint))
	}
	return sortedNames(lines)
}
