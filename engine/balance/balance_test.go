package balance

import (
	"slices"
	"testing"
)

// disk is a model in which each log wants a part of a core, and a thread gives at most a whole one.
type disk struct {
	Balancer
	demand          []float64 // of each log
	homes           []int
	shards          int
	spare           float64
	deviceSaturated bool
	steps           int
}

func newDisk(shards, logs int, demand float64) *disk {
	d := &disk{shards: shards, homes: make([]int, logs), spare: 64}
	d.setDemand(demand)
	return d
}

func (d *disk) setDemand(total float64) {
	d.demand = slices.Repeat([]float64{total / float64(len(d.homes))}, len(d.homes))
}

func (d *disk) logsOf(shard int) (logs []int) {
	for log, home := range d.homes {
		if home == shard {
			logs = append(logs, log)
		}
	}
	return logs
}

func (d *disk) loads() []Shard {
	shards := make([]Shard, d.shards)
	shards[0].InUse = true
	for log, home := range d.homes {
		shards[home] = Shard{Load: min(shards[home].Load+d.demand[log], 1), InUse: true}
	}
	return shards
}

// run returns how many shards are in use after some windows.
func (d *disk) run(windows int) (inUse int) {
	for range windows {
		w := Window{Shards: d.loads(), DeviceSaturated: d.deviceSaturated, SpareCores: func() float64 { return d.spare }}
		w.Work = func(shard int) (work []int64) {
			for _, log := range d.logsOf(shard) {
				work = append(work, int64(d.demand[log]*1e9))
			}
			return work
		}
		for _, step := range d.Observe(w) {
			d.steps++
			for i, log := range d.logsOf(step.From) {
				if step.Logs == nil || slices.Contains(step.Logs, i) {
					d.homes[log] = step.To
				}
			}
		}
	}
	return len(slices.DeleteFunc(d.loads(), func(s Shard) bool { return !s.InUse }))
}

func TestShardsInUseFollowTheLoad(t *testing.T) {
	for _, c := range []struct {
		name            string
		logs            int
		demand, spare   float64
		deviceSaturated bool
		want            int
	}{
		{"light", 48, 0.2, 64, false, 1},
		{"just below saturation", 48, 0.89, 64, false, 1},
		{"one core", 48, 1, 64, false, 2},
		{"three cores", 48, 3, 64, false, 4},
		{"more than all shards", 48, 20, 64, false, 8},
		{"thousands of logs", 2000, 3, 64, false, 4},
		{"one log", 1, 3, 64, false, 1},
		{"two logs", 2, 3, 64, false, 2},
		{"no idle CPU", 48, 3, 0.4, false, 1},
		{"a saturated device", 48, 0.95, 64, true, 1},
		{"a thread that never waits for the saturated device", 48, 1.5, 64, true, 2},
	} {
		d := newDisk(8, c.logs, c.demand)
		d.spare, d.deviceSaturated = c.spare, c.deviceSaturated
		got := d.run(3 * saturatedWindows)
		steps := d.steps
		if later := d.run(3 * periodMin); got != c.want || later != got || d.steps != steps {
			t.Errorf("%s: %d shards in use, want %d; later %d, after %d more steps", c.name, got, c.want, later, d.steps-steps)
		}
	}
}

func TestShortBurstsMoveNothing(t *testing.T) {
	d := newDisk(8, 48, 0)
	for range 100 {
		d.setDemand(5)
		d.run(saturatedWindows - 1)
		d.setDemand(0.1)
		d.run(1)
	}
	if d.steps != 0 {
		t.Errorf("%d steps", d.steps)
	}
}

func TestEachNewShardNeedsAnIdleCPU(t *testing.T) {
	d := newDisk(8, 48, 20)
	d.spare = 1
	if got := d.run(3 * saturatedWindows); got != 4 {
		t.Errorf("%d shards in use after three rounds with one idle CPU each", got)
	}
}

func TestLogsGatherAfterALongLightPeriod(t *testing.T) {
	d := newDisk(8, 48, 20)
	d.run(3 * saturatedWindows)
	for _, c := range []struct {
		demand        float64
		windows, want int
	}{{1, periodMin - 1, 8}, {1, 1, 2}, {0.7, 5 * periodMin, 2}, {0.5, periodMin, 1}} {
		d.setDemand(c.demand)
		if got := d.run(c.windows); got != c.want {
			t.Fatalf("%+v: %d shards in use", c, got)
		}
	}
}

func TestPeriodicLoadStopsMovingLogs(t *testing.T) {
	d := newDisk(8, 48, 0)
	var steps []int
	for range 30 {
		d.setDemand(1.5)
		d.run(10)
		d.setDemand(0.1)
		d.run(5 * periodMin)
		steps = append(steps, d.steps)
	}
	if steps[29] != steps[9] {
		t.Errorf("steps after each cycle: %v", steps)
	}
	d.run(2 * lastingPeriods * periodMax)
	d.setDemand(1.5)
	d.run(saturatedWindows)
	d.setDemand(0.1)
	if got := d.run(periodMin); got != 1 {
		t.Errorf("%d shards in use: the wait is still long after a lasting merge", got)
	}
}

func TestShardWithRoomIsPreferredToAnUnusedOne(t *testing.T) {
	for _, c := range []struct {
		demand []float64
		homes  []int
		want   int
	}{
		{[]float64{0.3, 0.3, 0.2, 0.2, 0.1}, []int{0, 0, 0, 0, 3}, 2},
		{[]float64{0.3, 0.3, 0.2, 0.2, 0.6}, []int{0, 0, 0, 0, 3}, 3},
		{[]float64{0.5, 0.5, 0.4}, []int{0, 0, 3}, 3}, // neither log fits
	} {
		d := &disk{shards: 4, spare: 1, demand: c.demand, homes: c.homes}
		if got := d.run(saturatedWindows); got != c.want || d.steps != 1 {
			t.Errorf("%v: %d shards in use after %d steps, want %d", c.demand, got, d.steps, c.want)
		}
	}
}

func TestChoose(t *testing.T) {
	for _, c := range []struct {
		work []int64
		want []int
	}{
		{nil, nil},
		{[]int64{0, 0}, nil},
		{[]int64{970, 10, 20}, nil},
		{[]int64{800, 0, 150, 50}, []int{2, 3}},
		{[]int64{1, 1, 490, 500, 1, 1}, []int{3}},
	} {
		if got := choose(c.work, 0.5); !slices.Equal(got, c.want) {
			t.Errorf("%v: chose %v, want %v", c.work, got, c.want)
		}
	}
}
