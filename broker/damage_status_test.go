package broker_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/cluster/rpc"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

func (n *rigNode) expectDamage(want ...adminwire.DamageState) {
	n.rig.Helper()
	if got := n.Repair().Damage.List(); !slices.EqualFunc(got, want, func(d adminwire.Damage, state adminwire.DamageState) bool { return d.State == state }) {
		n.rig.Fatalf("broker %d reports %+v, want %v", n.NodeID(), got, want)
	}
}

// stallRefill has a follower replace its log with one that stays empty.
func (n *rigNode) stallRefill() {
	old := n.ordersLog()
	n.rig.changeResponses("broker.range", func([]byte) ([]byte, error) { return nil, nil }) // too short for a patch
	n.rig.opening.Store(new(func(*rigNode, string) { n.frames.shut() }))
	n.rig.lose(2, n.NodeID())
	if pass(15 * time.Second); n.ordersLog() == old {
		n.rig.Fatal("the log was not replaced")
	}
}

func TestRefillIsReportedAsRepairedOnlyAtItsEnd(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.nodes[3].stallRefill()
		c.nodes[3].expectDamage(adminwire.DamageRepairing)
		c.heal()
		pass(5 * time.Second)
		c.nodes[3].expectDamage(adminwire.DamageRepaired)
	})
}

func TestNewCorruptionTakesNoEarlierVerdict(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		n := c.nodes[1]
		c.lose(0, 1)
		pass(2 * time.Second)
		n.expectDamage(adminwire.DamageRepaired)
		for offset := range int64(2) {
			c.lose(offset, 1, 2, 3)
			n.expectDamage(adminwire.DamageChecking)
			pass(2 * time.Second)
			if n.expectDamage(adminwire.DamageLost); n.Repair().Damage.List()[0].Lost.Count() != offset+1 {
				c.Errorf("%+v", n.Repair().Damage.List())
			}
		}
		tieredRig{clusterRig: c}.trim(2)
		pass(time.Second)
		n.expectDamage() // a trim is no repair
	})
}

func TestReplicaThatCannotBeJudgedMayHaveTheRecords(t *testing.T) {
	for name, prepare := range map[string]func(c *clusterRig){
		"a failed disk": func(c *clusterRig) {
			c.nodes[3].metadata.shut() // the log stays open
			c.nodes[3].store.FailDisk(0, errors.New("injected"))
		},
		"a closed disk": func(c *clusterRig) { c.nodes[3].closeDisk() },
		"a response for other logs": func(c *clusterRig) {
			c.changeResponses("broker.readable", func([]byte) ([]byte, error) { return []byte("[{},{}]"), nil })
		},
		"an older release outside the ISR": func(c *clusterRig) {
			c.nodes[3].frames.shut()
			c.loseLog(c.nodes[3], "orders")
			c.changeResponses("broker.readable", func(response []byte) ([]byte, error) {
				if !bytes.Contains(response, []byte("Quarantined")) {
					return nil, rpc.ErrUnsupported
				}
				return response, nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFiveRecords(t, func(c *clusterRig) {
				prepare(c)
				c.lose(2, 1, 2)
				pass(2 * time.Second)
				c.nodes[1].expectDamage(adminwire.DamageWaiting)
				_, err := c.nodes[1].acceptGap(adminwire.GapRequest{DryRun: true})
				c.expectError(err, broker.ErrLogOffline)
			})
		})
	}
}

func (n *rigNode) closeDisk() {
	n.store.FailDisk(0, errors.New("injected"))
	settle()
	n.rig.check(n.CloseDisk(n.rig.Context(), 0))
}

func TestStatusStatesTheFullCostOfItsRemedies(t *testing.T) {
	withTieredCluster(t, meta.LevelMax, func(c tieredRig) {
		c.changeResponses("broker.outcomes", func([]byte) ([]byte, error) { return []byte("malformed"), nil })
		c.lose(3, 1, 2, 3)
		pass(3 * time.Second)
		if d := c.nodes[1].Repair().Damage.List(); len(d) != 1 || !d[0].TrimDeletesRemote || d[0].Aborts != adminwire.AbortsUnknown {
			c.Errorf("%+v", d)
		}
	})
}

func TestLogThatClosesDuringAPatchIsNotReportedAsRepaired(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		n := c.nodes[3]
		c.failCalls("broker.range")
		c.lose(2, 3)
		pass(time.Second)
		n.expectDamage(adminwire.DamageRepairing)
		n.closeDisk()
		pass(time.Second)
		n.expectDamage()
	})
}
