package scale

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/trace"
)

// sampleSeconds is the CPU time of one sample of Go's profiler.
const sampleSeconds = 0.01

// Profile is where one broker spent its CPU time.
type Profile struct {
	// Stages groups the goroutines by the function that they run.
	Stages map[string]Samples `json:"stages"`
	// LockSeconds is the time during which a goroutine waited for a mutex, by the function that locks it.
	LockSeconds map[string]float64 `json:"lock_wait_seconds,omitempty"`
}

// Samples counts the CPU samples of a stage.
type Samples struct {
	Total      int `json:"samples"`
	Busiest    int `json:"busiest_goroutine_samples"`
	Goroutines int `json:"goroutines"`
}

// Stages with a name of their own. All others are named after their function.
const (
	shardStage   = "shards"
	loopStage    = "event loops"
	runtimeStage = "Go runtime"
)

var stageNames = map[string]string{
	"engine.(*Engine).loop": shardStage,
	"loop.(*runner).run":    loopStage,
	"gnet.(*eventloop).run": loopStage,
}

// wrapper matches the functions that only start a goroutine's work.
var wrapper = regexp.MustCompile(`^(sync|iter)\.|\.(func|gowrap)[\d.]+$|-fm$`)

// functions lists a stack from the innermost call outwards.
func functions(stack trace.Stack) (names []string) {
	for frame := range stack.Frames() {
		names = append(names, shortName(frame.Func))
	}
	return names
}

var majorVersion = regexp.MustCompile(`/v\d+\.`)

func shortName(function string) string {
	return path.Base(majorVersion.ReplaceAllString(function, "."))
}

// stageOf names a stack after its outermost function that is not a wrapper, or else after the innermost wrapper.
func stageOf(stack []string) string {
	name := runtimeStage
	for _, function := range slices.Backward(stack) {
		switch {
		case function == "runtime.goexit", function == "runtime.main", function == "runtime.corostart":
		case strings.HasPrefix(function, "runtime."):
			return name
		case wrapper.MatchString(function):
			name = function
		default:
			return cmp.Or(stageNames[function], function)
		}
	}
	return name
}

// lockerOf returns the caller of the mutex that a stack waits for, or "".
func lockerOf(stack []string) string {
	for i, function := range slices.Backward(stack) {
		if strings.HasPrefix(function, "sync.") && strings.Contains(function, "Mutex)") && i+1 < len(stack) {
			return stack[i+1]
		}
	}
	return ""
}

// tally accumulates the events of one trace.
type tally struct {
	samples     map[trace.GoID]map[string]int
	waitsIn     map[trace.GoID]string
	waiters     map[string]int
	since       map[string]trace.Time
	lockSeconds map[string]float64
}

func newTally() *tally {
	return &tally{map[trace.GoID]map[string]int{}, map[trace.GoID]string{}, map[string]int{}, map[string]trace.Time{}, map[string]float64{}}
}

func readProfile(ctx context.Context, source io.Reader) (Profile, error) {
	reader, err := trace.NewReader(source)
	if err != nil {
		return Profile{}, err
	}
	t := newTally()
	for now := trace.Time(0); ctx.Err() == nil; {
		event, err := reader.ReadEvent()
		if errors.Is(err, io.EOF) {
			return t.profile(now), nil
		} else if err != nil {
			return Profile{}, err
		}
		switch now = event.Time(); event.Kind() {
		case trace.EventStackSample:
			t.sample(event.Goroutine(), functions(event.Stack()))
		case trace.EventStateTransition:
			t.transition(event.StateTransition(), now)
		}
	}
	return Profile{}, ctx.Err()
}

func (t *tally) sample(goroutine trace.GoID, stack []string) {
	if t.samples[goroutine] == nil {
		t.samples[goroutine] = map[string]int{}
	}
	stage := stageOf(stack)
	// The scheduler has no goroutine, and the recorders run only for this measurement.
	if goroutine == trace.NoGoroutine || slices.ContainsFunc(stack, isRecorder) {
		stage = runtimeStage
	}
	t.samples[goroutine][stage]++
}

func isRecorder(function string) bool {
	return strings.HasPrefix(function, "trace.") || strings.HasPrefix(function, "pprof.profileWriter")
}

func (t *tally) transition(change trace.StateTransition, now trace.Time) {
	if change.Resource.Kind != trace.ResourceGoroutine {
		return
	}
	if _, to := change.Goroutine(); to != trace.GoWaiting {
		t.resume(change.Resource.Goroutine(), now)
	} else if change.Reason == "sync" {
		t.block(change.Resource.Goroutine(), lockerOf(functions(change.Stack)), now)
	}
}

func (t *tally) block(goroutine trace.GoID, locker string, now trace.Time) {
	if locker == "" {
		return
	}
	t.waitsIn[goroutine] = locker
	if t.waiters[locker]++; t.waiters[locker] == 1 {
		t.since[locker] = now
	}
}

func (t *tally) resume(goroutine trace.GoID, now trace.Time) {
	locker, waits := t.waitsIn[goroutine]
	if !waits {
		return
	}
	delete(t.waitsIn, goroutine)
	if t.waiters[locker]--; t.waiters[locker] == 0 {
		t.lockSeconds[locker] += now.Sub(t.since[locker]).Seconds()
	}
}

// profile assigns each goroutine to the stage of most of its samples: deep stacks are truncated at the outer end.
func (t *tally) profile(end trace.Time) Profile {
	for goroutine := range t.waitsIn {
		t.resume(goroutine, end)
	}
	p := Profile{map[string]Samples{}, t.lockSeconds}
	for _, byStage := range t.samples {
		total := 0
		for _, count := range byStage {
			total += count
		}
		delete(byStage, runtimeStage) // such as the switch to another goroutine
		name, _ := largest(byStage)
		name = cmp.Or(name, runtimeStage)
		stage := p.Stages[name]
		p.Stages[name] = Samples{stage.Total + total, max(stage.Busiest, total), stage.Goroutines + 1}
	}
	return p
}

// largest returns the entry with the largest positive value, and of equals the first by name.
func largest[T int | float64](values map[string]T) (name string, value T) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if values[key] > value {
			name, value = key, values[key]
		}
	}
	return name, value
}
