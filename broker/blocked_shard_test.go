package broker_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
)

// waitBlockingDisk blocks its shard inside Wait while the valve is shut, as ext4 does on a hung device.
type waitBlockingDisk struct {
	disk.Disk
	valve *valve
}

func (d waitBlockingDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	if d.InFlight() > 0 {
		_ = d.valve.wait(context.Background())
	}
	return d.Disk.Wait(finished, timeout)
}

// appendResult receives the error of a group's only append.
type appendResult chan error

func (appendResult) Consumed(*engine.AppendGroup)     {}
func (r appendResult) Answered(g *engine.AppendGroup) { r <- g.Appends[0].Err }

func TestBlockedShardFailsAppendsThatCannotCommit(t *testing.T) {
	const leader, follower = engine.RoleLeader, engine.RoleFollower
	for name, c := range map[string]struct {
		role engine.Role
		want error // nil if the appends must wait
	}{
		"deposed":       {engine.Role{Kind: follower, Epoch: 2, Limit: 1}, replica.ErrNotLeader},
		"stepped down":  {engine.Role{Kind: follower, Epoch: 1}, replica.ErrNotLeader},
		"isolated":      {engine.Role{Kind: leader, Epoch: 1, Isolated: true}, replica.ErrNotLeader},
		"elected again": {engine.Role{Kind: leader, Epoch: 2}, replica.ErrNotLeader},
		"offline":       {engine.Role{Kind: leader, Epoch: 1}, engine.ErrDiskOffline},
		"still leading": {engine.Role{Kind: leader, Epoch: 1, Limit: 1}, nil},
		"outdated role": {engine.Role{Kind: follower}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { changeRoleWhileBlocked(t, c.role, c.want) })
		})
	}
}

func changeRoleWhileBlocked(t *testing.T, role engine.Role, want error) {
	r, hang, began := &clusterRig{T: t}, new(valve), time.Now().Add(-time.Second)
	pool := buffer.NewPool("engine", 8<<20)
	defer pool.Close()
	store, err := engine.New(engine.Options{
		Tail: pool, Cold: pool, Shards: 1, JournalBytes: engine.JournalBytesMin, DiskTimeout: time.Minute,
		Monotonic: func() time.Duration { return time.Since(began) },
		OpenDisk: func() (disk.Disk, error) {
			return waitBlockingDisk{crash.New(crash.Options{Blocking: true, InOrder: true}), hang}, nil
		},
	})
	r.check(err)
	defer store.Close(context.Background())
	defer hang.open()
	log, err := store.Create(t.Context(), engine.LogSpec{
		ID: engine.LogID{1}, Config: engine.LogConfig{SegmentBytes: 1 << 20}, Replica: replica.New(replica.Options{}), Replicated: true,
	})
	r.check(err)
	send := func() appendResult {
		result := make(appendResult, 2)
		store.Append(&engine.AppendGroup{Owner: result, Appends: []engine.Append{{Log: log, Batch: plainRecord()}}})
		settle()
		return result
	}
	expect := func(result appendResult, want error) {
		t.Helper()
		if len(result) != 1 {
			t.Fatalf("%d responses, want one with error %v", len(result), want)
		}
		r.expectError(<-result, want)
	}
	store.SetRole(log, engine.Role{Kind: engine.RoleLeader, Epoch: 1})
	stored := send()
	hang.shut()
	accepted, queued := send(), send()
	store.SetRole(log, role)
	offline := errors.Is(want, engine.ErrDiskOffline)
	if offline {
		store.FailDisk(0, errors.New("hung"))
	}
	if pass(engine.SlowAfter + 3*time.Second); store.Metrics().SlowTimes != 1 {
		t.Error("the stall of the only disk was not reported")
	}
	if want != nil {
		expect(stored, want)
		expect(accepted, want)
		expect(queued, engine.ErrNoSpace)
	}
	if pass(time.Minute); len(stored)+len(accepted)+len(queued) != 0 || log.Frontiers().HighWatermark != 0 {
		t.Fatalf("an unexpected response or commit: %+v", log.Frontiers())
	}
	store.SetRole(log, engine.Role{Kind: engine.RoleLeader, Epoch: max(role.Epoch, 1), Limit: 10})
	hang.open()
	if settle(); want == nil {
		expect(accepted, nil)
		expect(queued, nil)
	}
	if !offline {
		expect(send(), nil)
	}
}
