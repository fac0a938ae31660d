package drill

import (
	"context"
	"fmt"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
)

// Fault is a reversible failure of one node.
type Fault struct {
	Name         string
	Inject, Heal func(*Run, *devcluster.Node) error
}

// The faults that need no privileges.
var (
	Kill      = Fault{"kill -9", signal((*devcluster.Node).Kill), restart}
	pause     = Fault{"SIGSTOP", signal((*devcluster.Node).Pause), signal((*devcluster.Node).Resume)}
	Terminate = Fault{"SIGTERM", func(_ *Run, n *devcluster.Node) error { return n.Stop() }, restart}
	// Isolate cuts a node off from its peers while clients still reach it. It needs Options.Proxy.
	Isolate = Fault{"network partition",
		func(r *Run, n *devcluster.Node) error {
			r.network.Cut(func(from, to int32) bool { return from == n.ID || to == n.ID })
			return nil
		},
		func(r *Run, _ *devcluster.Node) error { r.network.Cut(nil); return nil }}
	// firewall cuts a broker off from the other brokers only. It needs Options.Proxy and a dedicated controller.
	firewall = Fault{"cut off from the other brokers",
		func(r *Run, n *devcluster.Node) error {
			r.network.Cut(func(from, to int32) bool {
				return (from == n.ID || to == n.ID) && max(from, to) < devcluster.FirstControllerID
			})
			return nil
		},
		Isolate.Heal}
)

func signal(send func(*devcluster.Node)) func(*Run, *devcluster.Node) error {
	return func(_ *Run, n *devcluster.Node) error { send(n); return nil }
}

func restart(r *Run, n *devcluster.Node) error { return n.Start(r.ctx) }

// Apply injects a fault, calls during, and heals the fault.
func (r *Run) Apply(fault Fault, node *devcluster.Node, during func() error) error {
	r.Log(fmt.Sprintf("node %d: %s", node.ID, fault.Name))
	if err := fault.Inject(r, node); err != nil {
		return err
	}
	if err := during(); err != nil {
		return fmt.Errorf("after %s of node %d: %w", fault.Name, node.ID, err)
	}
	r.Log(fmt.Sprintf("node %d: recovering", node.ID))
	return fault.Heal(r, node)
}

// Scenario is a drill: a fault for the node with a role or, without one, for each node in turn.
type Scenario struct {
	Fault Fault
	Role  Role
	// Controllers is the number of dedicated controllers.
	Controllers int
	// Script, if set, runs instead.
	Script func(context.Context, *Run) error
}

// Scenarios are the drills by name.
var Scenarios = map[string]Scenario{
	"kill-leader":        {Fault: Kill, Role: Leader},
	"kill-controller":    {Fault: Kill, Role: Controller},
	"pause":              {Fault: pause, Role: Leader},
	"partition":          {Fault: Isolate, Role: Leader},
	"firewall-leader":    {Fault: firewall, Role: Leader, Controllers: 1},
	"rolling-restart":    {Fault: Terminate},
	"corrupt-replicas":   {Script: corruptReplicas},
	"lose-majority":      {Script: loseMajority},
	"restore-stale-node": {Script: restoreStaleNode},
}

// Execute runs the drill. Each fault lasts until the other nodes have taken over.
func (s Scenario) Execute(ctx context.Context, options Options) (Report, error) {
	options.Proxy = s.Fault.Name == Isolate.Name || s.Fault.Name == firewall.Name
	options.Cluster.Controllers = s.Controllers
	return Execute(ctx, options, func(ctx context.Context, r *Run) error {
		if err := pacing.Sleep(ctx, time.Second); err != nil { // have something to lose
			return err
		}
		if s.Script != nil {
			return s.Script(ctx, r)
		}
		victims, err := s.victims(r)
		for i := 0; err == nil && i < len(victims); i++ {
			if err = r.Apply(s.Fault, victims[i], r.awaitFailover); err == nil {
				err = r.Settle()
			}
		}
		return err
	})
}

// victims prefers a leader that is not also the controller, which has its own drill.
func (s Scenario) victims(r *Run) ([]*devcluster.Node, error) {
	if s.Role == "" {
		return r.Nodes, nil
	}
	controller, err := r.Find(Controller, 0)
	victim := controller
	for p := int32(0); s.Role != Controller && err == nil && victim == controller && p < r.options.Partitions; p++ {
		victim, err = r.Find(s.Role, p)
	}
	return []*devcluster.Node{victim}, err
}

// awaitFailover does not rely on the workload alone: below acks=all a failed leader still seems to accept writes.
func (r *Run) awaitFailover() error {
	if r.options.Acks != AcksAll {
		if _, err := r.seal(); err != nil {
			return err
		}
	}
	return r.AwaitWrites()
}
