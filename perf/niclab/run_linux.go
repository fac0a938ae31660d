package niclab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/loopdev"
	"ringlog/admin/drill/netns"
	"ringlog/perf/lab"
)

const brokerMemory = 1 << 30

// Run measures every row. With an error, the report has the rows measured until then.
func Run(ctx context.Context, o Options) (report Report, _ error) {
	report = o.newReport()
	defer report.noteConditions()
	for _, s := range o.schedules {
		for _, control := range o.Congestion {
			rows, err := measureCluster(ctx, o, s, congestion(control))
			if report.Rows = append(report.Rows, rows...); err != nil {
				report.Error = err.Error()
				return report, err
			}
		}
	}
	return report, nil
}

// experiment is a running cluster on its network and volumes.
type experiment struct {
	Options
	congestion congestion
	data       string
	network    *netns.Network
	volumes    []*loopdev.Volume
	nodes      []*devcluster.Node
	target     lab.Target
}

// measureCluster starts new brokers, because replication links keep the congestion control that they were opened with.
func measureCluster(ctx context.Context, o Options, s schedule, control congestion) (all results, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	e := experiment{Options: o, congestion: control}
	defer func() { err = errors.Join(err, e.close()) }()
	if err = e.build(s.brokers); err == nil {
		err = e.start(ctx, s.brokers, fail)
	}
	if err == nil {
		if !o.Volume.Limited() {
			go func() { fail(watchSpace(ctx, o.Dir, reserveBytes)) }()
		}
		all, err = e.sweep(ctx, s)
	}
	return all, cmp.Or(context.Cause(ctx), err)
}

// build makes the network and the volumes.
func (e *experiment) build(brokers int) (err error) {
	if e.network, err = netns.New(brokers); err != nil {
		return err
	}
	if err := e.network.SetCongestion(e.congestion.sides()); err != nil {
		return err
	}
	if e.data, err = os.MkdirTemp(e.Dir, "ringlog-nic-"); err != nil {
		return fmt.Errorf("create the brokers' directory: %w", err)
	}
	e.Progress("starting brokers in " + e.data)
	for id := 1; id <= brokers && e.Volume.Limited(); id++ {
		volume, err := loopdev.Mount(filepath.Join(e.data, fmt.Sprint("volume-", id)), e.Volume)
		if err != nil {
			return fmt.Errorf("cannot make a limited volume: %w", err)
		}
		e.volumes = append(e.volumes, volume)
	}
	return nil
}

func (e *experiment) place(node *devcluster.Node) {
	e.network.Place(node)
	if e.Volume.Limited() {
		node.DataDir = filepath.Join(e.volumes[node.ID-1].Path, "data")
	}
}

// start limits the volumes only once the brokers are ready, so that a low limit does not delay startup.
func (e *experiment) start(ctx context.Context, brokers int, fail func(error)) error {
	cluster, err := devcluster.New(devcluster.Options{Binary: e.Binary, Dir: e.data, Nodes: brokers, BasePort: 9092,
		MemoryBytes: int64(brokers) * brokerMemory, Place: e.place, OnExit: func(_ *devcluster.Node, err error) { fail(err) },
		Settings: []string{"admin-allow-remote=true", "group.initial.rebalance.delay.ms=0"}})
	if err != nil {
		return err
	}
	e.nodes = cluster.Nodes
	if err := cluster.Start(ctx); err != nil {
		return err
	}
	e.target = lab.Target{Brokers: cluster.Brokers(), Timeout: devcluster.Timeout}
	for _, node := range e.nodes {
		e.target.PIDs = append(e.target.PIDs, node.PID)
		e.target.NativeBrokers = append(e.target.NativeBrokers, node.Native)
	}
	for i, volume := range e.volumes {
		if err := volume.Limit(e.nodes[i].PID); err != nil {
			return err
		}
	}
	return cluster.AwaitInSync(ctx)
}

// close removes as much as build and start have made.
func (e *experiment) close() (err error) {
	for _, volume := range e.volumes {
		err = errors.Join(err, volume.Unlimit())
	}
	for _, node := range e.nodes {
		node.Kill()
	}
	for _, volume := range e.volumes {
		err = errors.Join(err, volume.Close())
	}
	e.network.Close()
	return errors.Join(err, os.RemoveAll(e.data))
}
