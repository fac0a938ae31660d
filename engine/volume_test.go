package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

// disksRig is an engine on several simulated disks with two shards each.
type disksRig struct {
	*rig
	disks   []*crash.Disk
	missing map[int]bool
	failed  []int // as reported by Options.DiskFailed
	kept    map[LogID][]record.Batch
}

func newDisksRig(t *testing.T, count int, journal int64) *disksRig {
	r := &disksRig{rig: newRig(t), missing: map[int]bool{}, kept: map[LogID][]record.Batch{}}
	for n := range count {
		r.disks = append(r.disks, crash.New(crash.Options{Seed: uint64(n), BytesMax: 1 << 30}))
	}
	r.tune = func(o *Options) {
		o.JournalBytes, o.DiskTimeout, r.failed = journal, 20*time.Second, nil
		o.DiskFailed = func(index int, _ error) { r.failed = append(r.failed, index) }
		for n := range r.disks {
			options := DiskOptions{Directory: fmt.Sprint("disk", n), Shards: 2, Open: func() (disk.Disk, error) { return r.disks[n].Sibling(), nil }}
			if r.missing[n] {
				options.Err = syscall.ENOENT
			}
			o.Disks = append(o.Disks, options)
		}
	}
	return r
}

// powerOff ends the engine and leaves the disks as a power loss does.
func (r *disksRig) powerOff() {
	for n, d := range r.disks {
		r.disks[n] = d.Crash(uint64(n))
	}
	r.step.Abandon()
}

// write appends a batch to each log in one group, keeps those that are acknowledged, and returns the errors.
func (r *disksRig) write(logs ...*Log) (errs []error) {
	r.Helper()
	p := groupOf(uint64(len(r.kept[logs[0].id])), 300, logs...)
	r.step.Append(&p.AppendGroup)
	if r.settle(); p.answered != 1 {
		r.Fatalf("the group was answered %d times", p.answered)
	}
	for _, a := range p.Appends {
		if errs = append(errs, a.Err); a.Err == nil {
			r.kept[a.Log.id] = append(r.kept[a.Log.id], a.Batch)
		}
	}
	return errs
}

func (r *disksRig) mustWrite(logs ...*Log) {
	r.Helper()
	if err := errors.Join(r.write(logs...)...); err != nil {
		r.Fatal(err)
	}
}

// expectKept fails unless the logs begin with everything that was acknowledged.
func (r *disksRig) expectKept(logs ...*Log) {
	r.Helper()
	for _, r.log = range logs {
		got := r.readAll(0)
		r.expect(r.kept[r.log.id], got[:min(len(got), len(r.kept[r.log.id]))])
	}
}

func (r *disksRig) counts() (logs []int) {
	for _, d := range r.step.Disks() {
		logs = append(logs, d.Logs)
	}
	return logs
}

func numberedSpec(n int) LogSpec {
	return LogSpec{ID: numbered(n), Label: fmt.Sprint("log-", n), Replica: new(aloneReplica)}
}

func expectOffline(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, ErrDiskOffline) || !errors.Is(err, ErrPoisoned) || errors.Is(err, ErrUnknownLog) {
		t.Errorf("%s: got %v, want an offline disk", what, err)
	}
}

func TestChooseDisk(t *testing.T) {
	free := func(bytes int64) DiskStatus { return DiskStatus{TotalBytes: 1 << 40, FreeBytes: bytes} }
	offline := DiskStatus{Err: ErrDiskOffline}
	for name, test := range map[string]struct {
		disks []DiskStatus
		want  []int
	}{
		"alike":         {[]DiskStatus{free(1 << 39), free(1<<39 - 1<<20), free(1<<39 + 1<<20)}, []int{1000, 1000, 1000}},
		"by free space": {[]DiskStatus{free(1 << 30), offline, free(2 << 30)}, []int{1000, 0, 2000}},
		"unknown size":  {[]DiskStatus{{}, free(1 << 30)}, []int{1500, 1500}},
		"handicapped":   {[]DiskStatus{{Full: true}, {Stalled: true}, {Cordoned: true}, offline, {}}, []int{0, 0, 0, 0, 3000}},
		"only cordoned": {[]DiskStatus{offline, {Cordoned: true}}, []int{0, 3000}},
	} {
		got := make([]int, len(test.disks))
		for i := range test.disks {
			test.disks[i].Index = i
		}
		for range 3000 {
			at := chooseDisk(test.disks)
			test.disks[at].Logs++
			got[at]++
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v logs, want %v", name, got, test.want)
		}
	}
}

func TestDisksAreReorderedAndAddedAcrossCrashes(t *testing.T) {
	r := newDisksRig(t, 3, JournalBytesMin)
	r.start()
	logs := r.openLogs(12)
	if got := r.counts(); !slices.Equal(got, []int{4, 4, 4}) {
		t.Fatalf("logs per disk: %v", got)
	}
	if err := r.step.Move(t.Context(), logs[0].id, (logs[0].shard.number+2)%6); err == nil {
		t.Error("Move took a log to a shard of another disk")
	}
	for range 3 {
		r.mustWrite(logs...)
		r.powerOff()
		r.disks = append(r.disks[1:], r.disks[0])
		r.start()
		logs = r.openLogs(12)
		r.expectKept(logs...)
	}
	r.powerOff()
	r.disks = append(r.disks, crash.New(crash.Options{BytesMax: 1 << 30}))
	r.start()
	if r.openLogs(16); !slices.Equal(r.counts(), []int{4, 4, 4, 4}) {
		t.Errorf("logs per disk after adding one: %v", r.counts())
	}
	r.close()
}

func TestFailedDiskTakesOnlyItsLogsOffline(t *testing.T) {
	for _, journal := range []int64{0, JournalBytesMin} {
		r := newDisksRig(t, 2, journal)
		r.start()
		logs := r.openLogs(4)
		r.mustWrite(logs...)
		r.disks[0].AddFault(crash.Fault{Err: syscall.EIO})
		first := logs[slices.IndexFunc(logs, func(l *Log) bool { return l.Disk() == 0 })]
		if err := r.write(first)[0]; !errors.Is(err, ErrPoisoned) || !slices.Equal(r.failed, []int{0}) {
			t.Fatalf("journal %d: %v; failed disks %v", journal, err, r.failed)
		}
		for i, err := range r.write(logs...) {
			if l := logs[i]; l.Disk() == 0 {
				expectOffline(t, "DiskErr", l.DiskErr())
				expectOffline(t, "Delete", r.step.Delete(t.Context(), l.id))
				if !errors.Is(err, ErrPoisoned) {
					t.Errorf("append to the failed disk: %v", err)
				}
			} else if err != nil || l.DiskErr() != nil {
				t.Errorf("append to the other disk: %v, %v", err, l.DiskErr())
			}
		}
		for n := 4; n < 7; n++ {
			if l, err := r.step.Create(t.Context(), numberedSpec(n)); err != nil || l.Disk() != 1 {
				t.Fatalf("new log: %v", err)
			}
		}
		r.close()
		r.powerOff()
		r.start()
		r.expectKept(r.openLogs(4)...)
		r.close()
	}
}

func TestFullDiskGetsNoNewLogs(t *testing.T) {
	r := newDisksRig(t, 2, JournalBytesMin)
	tune := r.tune
	r.tune = func(o *Options) { tune(o); o.FreeBytesMin = 64 << 20 }
	r.disks[0] = crash.New(crash.Options{BytesMax: 63 << 20})
	r.start()
	stuck, err := r.step.CreateOn(t.Context(), numberedSpec(100), 0)
	if err == nil {
		err = r.step.Lead(t.Context(), stuck.id, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	logs := r.openLogs(40)
	if errs := r.write(stuck, logs[0]); !errors.Is(errs[0], ErrNoSpace) || errs[1] != nil {
		t.Errorf("appends: %v", errs)
	}
	if d := r.step.Disks()[0]; !d.Full || d.Err != nil || d.Logs != 1 {
		t.Errorf("the full disk: %+v", d)
	}
	if index, ok := r.step.PickDisk(1); ok {
		t.Errorf("PickDisk offers disk %d", index)
	}
	r.close()
}

func TestDiskOfflineAtStartupIsNotEmpty(t *testing.T) {
	for name, lose := range map[string]func(r *disksRig){
		"missing":    func(r *disksRig) { r.missing[0] = true },
		"unreadable": func(r *disksRig) { r.disks[0].AddFault(crash.Fault{Err: syscall.EIO}) },
		"full": func(r *disksRig) {
			r.disks[0].AddFault(crash.Fault{Path: segment.CheckpointName(0) + "*", Kind: disk.Write, Err: syscall.ENOSPC})
		},
		"journal unwritable": func(r *disksRig) {
			r.disks[0].AddFault(crash.Fault{Path: segment.JournalName(0), Kind: disk.Write, Err: syscall.EIO})
		},
		"cannot be opened": func(r *disksRig) {
			tune := r.tune
			r.tune = func(o *Options) {
				tune(o)
				o.Disks[0].Open, r.tune = func() (disk.Disk, error) { return nil, syscall.EIO }, tune
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDisksRig(t, 2, JournalBytesMin)
			r.start()
			logs := r.openLogs(4)
			r.mustWrite(logs...)
			r.powerOff()
			lose(r)
			r.start()
			for n, old := range logs {
				l, err := r.step.Open(t.Context(), numberedSpec(n))
				if old.Disk() == 0 {
					expectOffline(t, "Open", err)
					expectOffline(t, "Delete", r.step.Delete(t.Context(), old.id))
					expectOffline(t, "Remove", r.step.Remove(t.Context(), old.id))
				} else if err != nil {
					t.Fatal(err)
				} else {
					r.expectKept(l)
				}
			}
			if l, err := r.step.Create(t.Context(), numberedSpec(9)); err != nil || l.Disk() != 1 {
				t.Fatalf("new log: %v", err)
			}
			r.close()
			r.powerOff()
			clear(r.missing)
			r.start()
			r.expectKept(r.openLogs(4)...)
			if err := r.step.Remove(t.Context(), numbered(50)); !errors.Is(err, ErrUnknownLog) {
				t.Errorf("Remove of a log that never existed: %v", err)
			}
			r.close()
		})
	}
}

func TestEngineNeedsOneDisk(t *testing.T) {
	r := newDisksRig(t, 2, 0)
	r.missing[0] = true
	r.disks[1].AddFault(crash.Fault{Err: syscall.EIO})
	if err := r.tryStart(); !errors.Is(err, errNoDisk) {
		t.Fatalf("got %v", err)
	}
}

// run lets time pass without waiting for the shards to be idle.
func (r *disksRig) run(d time.Duration) {
	for end := r.now + d; r.now < end; r.now += 10 * time.Millisecond {
		if err := r.step.Turn(); err != nil {
			r.Fatal(err)
		}
	}
}

// newSmallTailRig has two disks that share 1 MiB of tail, and returns the 20 logs of each in that order.
func newSmallTailRig(t *testing.T) (*disksRig, []*Log) {
	r := newDisksRig(t, 2, 0)
	r.tail = buffer.NewPool("tail", 1<<20)
	r.start()
	logs := r.openLogs(40)
	r.mustWrite(logs...)
	slices.SortFunc(logs, func(a, b *Log) int { return a.Disk() - b.Disk() })
	return r, logs
}

func TestHungDiskLeavesMemoryToTheOthers(t *testing.T) {
	r, logs := newSmallTailRig(t)
	r.disks[0].AddFault(crash.Fault{Kind: disk.Write, Effect: crash.Hang})
	var groups []*produced
	for n := range 4 {
		groups = append(groups, groupOf(uint64(n), 20<<10, logs[:20]...))
		r.step.Append(&groups[n].AppendGroup)
	}
	r.run(time.Second)
	served := groupOf(9, 20<<10, logs[20:]...)
	r.step.Append(&served.AppendGroup)
	if r.run(2 * time.Second); served.answered != 1 || groups[3].consumed != 0 {
		t.Fatalf("the other disk answered %d times; the hung one took %d groups that do not fit", served.answered, groups[3].consumed)
	}
	if r.run(7 * time.Second); groups[3].consumed != 1 || len(r.failed) > 0 {
		t.Fatalf("waiting appends still hold their requests, or disks %v failed", r.failed)
	}
	r.disks[0].ClearFaults()
	r.run(3 * time.Second)
	after := groupOf(10, 40<<10, logs[:20]...) // more than the disk's share
	r.step.Append(&after.AppendGroup)
	r.settle()
	for _, a := range after.Appends {
		if after.answered != 1 || a.Err != nil {
			t.Fatalf("after the stall: answered %d times, %v", after.answered, a.Err)
		}
	}
	r.close()
}

func TestHungDiskGoesOffline(t *testing.T) {
	r := newDisksRig(t, 2, JournalBytesMin)
	r.start()
	logs := r.openLogs(2)
	r.mustWrite(logs...)
	r.disks[0].AddFault(crash.Fault{Effect: crash.Hang})
	r.disks[1].AddFault(crash.Fault{Effect: crash.Hang})
	if r.run(time.Minute); len(r.failed) > 0 {
		t.Fatalf("disks %v went offline although none responds", r.failed)
	}
	r.disks[1].ClearFaults()
	hung, other := logs[logs[0].Disk()], logs[logs[1].Disk()]
	waiting := groupOf(7, 300, hung)
	r.step.Append(&waiting.AppendGroup)
	r.run(5 * time.Second)
	expectOffline(t, "the waiting append", waiting.Appends[0].Err)
	served := groupOf(8, 300, other)
	r.step.Append(&served.AppendGroup)
	if r.run(5 * time.Second); served.answered != 1 || served.Appends[0].Err != nil || !slices.Equal(r.failed, []int{0}) {
		t.Fatalf("the other disk: %+v; failed disks %v", served, r.failed)
	}
	r.close()
}

// The goroutines of a real engine: a call that waits for a hung disk returns when it goes offline, and so does Close.
func TestHungDiskHoldsUpNoCaller(t *testing.T) {
	r := newRig(t)
	blocked := &blockedDisk{Disk: crash.New(crash.Options{Blocking: true}), entered: make(chan struct{}), release: make(chan struct{})}
	e, err := New(Options{Tail: r.tail, Cold: r.cold, Disks: []DiskOptions{
		{Open: func() (disk.Disk, error) { return blocked, nil }},
		{Open: func() (disk.Disk, error) { return crash.New(crash.Options{Blocking: true}), nil }},
	}})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		<-blocked.entered
		e.FailDisk(0, errors.New("hung"))
	}()
	_, err = e.CreateOn(t.Context(), numberedSpec(0), 0)
	expectOffline(t, "Create", err)
	if _, err := e.Create(t.Context(), numberedSpec(1)); err != nil {
		t.Error(err)
	}
	if err := e.Close(t.Context()); err != nil {
		t.Error(err)
	}
	<-e.Ended()
	close(blocked.release)
	<-e.rested
}

// blockedDisk blocks its shard's thread at the first MakeDirectory.
type blockedDisk struct {
	disk.Disk
	entered, release chan struct{}
}

func (d *blockedDisk) Submit(op *disk.Operation) {
	if op.Kind == disk.MakeDirectory {
		close(d.entered)
		<-d.release
	}
	d.Disk.Submit(op)
}

func TestLogOnTwoDisksStaysOffline(t *testing.T) {
	r := newDisksRig(t, 2, 0)
	r.start()
	r.mustWrite(r.openLogs(1)...)
	r.close()
	r.powerOff()
	r.disks[1] = r.disks[0].Crash(9)
	r.start()
	if _, err := r.step.Create(t.Context(), numberedSpec(0)); !errors.Is(err, ErrDuplicateLog) {
		t.Fatalf("Create: %v", err)
	}
	if err := r.step.Remove(t.Context(), numbered(0)); err != nil {
		t.Fatal(err)
	}
	for n, d := range r.disks {
		if slices.ContainsFunc(d.List(), func(name string) bool { return strings.HasPrefix(name, numbered(0).String()+"/") }) || r.counts()[n] != 0 {
			t.Errorf("disk %d still has the log: %v", n, d.List())
		}
	}
	r.close()
}

func TestLostLogIsNotCreatedOnAnotherDisk(t *testing.T) {
	r := newDisksRig(t, 2, 0)
	r.start()
	r.step.Cordon(0, true)
	r.mustWrite(r.openLogs(1)...)
	r.close()
	r.powerOff()
	rest := crash.New(crash.Options{BytesMax: 1 << 29})
	for slot := range 2 {
		content, err := r.disks[1].ReadFile(segment.CheckpointName(slot))
		if err = errors.Join(err, rest.WriteFile(segment.CheckpointName(slot), content)); err != nil {
			t.Fatal(err)
		}
	}
	r.disks[1] = rest
	r.start()
	if _, err := r.step.Create(t.Context(), numberedSpec(0)); !errors.Is(err, ErrUnknownLog) {
		t.Errorf("Create: %v", err)
	}
	r.close()
}
