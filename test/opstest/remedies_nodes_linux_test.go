package opstest

// The scenarios of TestChosenFixLosesOnlyWhatItStates in which nodes or their metadata are lost.

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
)

// crashAlone leaves a record that only the disk of the stopped victim has.
func (in *incident) crashAlone() {
	in.cutOff()
	in.victim.Kill()
	in.reconnect()
}

func (in *incident) replicateSingle() {
	in.assign("single", in.victim.ID, in.third().ID)
	must(in.t, in.AwaitInSync(in.t.Context()))
}

func (in *incident) discardLastCopies() {
	in.victim.Argv = argvWith(in.victim, "ringlog.discard.last.copies=true")
	in.relaunch(in.victim)
}

func (in *incident) deadOnlyDisk() {
	in.replicateSingle()
	in.victim.Kill()
	in.resolve("broker-down", "its disks are lost", chores{"empty data directories": func() { in.loseDisks(in.victim) }})
}

func (in *incident) deadLastCopy() {
	in.victim.Kill()
	in.resolve("broker-down", "its disks are lost", chores{"empty data directories": func() { in.loseDisks(in.victim) },
		"discard.last.copies": in.discardLastCopies}, "record-single")
	must(in.t, in.victim.Start(in.t.Context()))
	in.resolve("partitions-offline", "no such replica can return", nil)
}

func (in *incident) lastReplicaGone() {
	in.loseDisks(in.victim)
	in.resolve("partitions-offline", "gone for good", chores{"discard.last.copies": in.discardLastCopies,
		"the broker joins": func() { must(in.t, in.victim.Start(in.t.Context())) }}, "record-single")
}

func onClusterWithSpare(t *testing.T) *incident { return withTopics(startSite(t)) }

func withTopics(s *site) *incident {
	in := &incident{site: s, victim: s.Nodes[2], asked: s}
	for _, topic := range []string{"orders", "single"} {
		in.createOn(topic, in.victim.ID, s.Nodes[0].ID, s.Nodes[1].ID)
		in.produce(in.client(), topic, "record-"+topic)
	}
	return in
}

func (in *incident) brokerGone() {
	in.loseDisks(in.victim)
	in.resolve("broker-down", "gone for good", chores{"add a broker": func() {
		must(in.t, in.spare.Start(in.t.Context()))
		in.Nodes = []*devcluster.Node{in.Nodes[0], in.Nodes[1], in.spare}
	}})
}

func (in *incident) brokerDoesNotRejoin() {
	in.cutOff()
	in.failOver()
	in.resolve("broker-down", "does not rejoin", nil)
	in.network.Cut(nil)
	in.repair = nil
}

func (in *incident) brokerStaysUnreachable() {
	in.network.Cut(func(from, to int32) bool { return from == in.victim.ID && to == in.third().ID })
	in.produce(in.acksOne, "orders", "record-alone")
	in.resolve("brokers-unreachable", "that takes long", nil)
	in.reconnect()
	in.resolve("broker-down", "process has ended", nil)
}

func (in *incident) majorityCrashed() {
	in.crashAlone()
	in.third().Kill()
	in.resolve("no-controller", "can return", chores{"start the": in.launchAll})
}

func (in *incident) majorityCrashedBeforeStartup() {
	in.crashAlone()
	in.Kill()
	mount := in.unmount(in.third())
	in.launch(in.third())
	in.resolve("startup-waiting", "absent nodes can return", chores{"check their mounts": func() { in.Kill(); mount(); in.launchAll() }})
}

func (in *incident) majorityLost() {
	in.cutOff()
	in.loseDisks(in.healthy.Nodes[0], in.third())
	in.network.Cut(nil)
	in.healthy, in.repair = in.only(in.victim), nil
	in.resolve("no-controller", "disks are lost", chores{"stop every node": in.Kill, "start all nodes": in.launchAll})
}

// restoreMajority leaves the crashed victim with a newer setting, and with a record at an offset that the others use again.
func (in *incident) restoreMajority() {
	in.run("config set topic orders min.insync.replicas=2", "")
	majority, snapshots := &devcluster.Cluster{Nodes: []*devcluster.Node{in.healthy.Nodes[0], in.third()}}, restoreSite{site: in.site}
	first, second := snapshots.snapshot(majority.Nodes[0]), snapshots.snapshot(majority.Nodes[1])
	in.run("config set topic orders retention.ms=987654321000", "")
	in.only(in.victim).eventually("topic describe orders", "987654321000")
	in.cutOff()
	in.Kill()
	first()
	second()
	must(in.t, majority.Start(in.t.Context()))
	in.reconnect()
	in.launch(in.victim)
}

func (in *incident) conflictDiscarded() {
	in.restoreMajority()
	in.resolve("metadata-conflict", "give the changes up", nil)
}

func (in *incident) conflictKept() {
	in.restoreMajority()
	in.resolve("metadata-conflict", "keep the changes", nil)
	in.resolve("records-salvaged", "", nil)
	in.eventually("topic describe orders", "987654321000")
}

func onDedicatedControllers(t *testing.T) *incident {
	s := newDedicatedSite(t, 3)
	must(t, s.Start(t.Context()))
	return withTopics(s)
}

func (in *incident) unmountedLastCopy() {
	for _, topic := range []string{"orders", "single"} { // the others stay eligible, so the victim waits for them
		in.run("config set topic "+topic+" min.insync.replicas=3", "")
	}
	in.Kill()
	mount := in.unmount(in.victim)
	in.launch(in.Controllers...)
	in.launch(in.victim)
	in.resolve("startup-waiting", "the other replicas can return", chores{"check the mounts": func() { in.victim.Kill(); mount(); in.launchAll() }})
}

func onUnstartedCluster(t *testing.T) *incident {
	s := newSite(t)
	return &incident{site: s, victim: s.Nodes[0], asked: s}
}

func (in *incident) wrongPeers() {
	for _, n := range in.Nodes {
		n.Argv[len(n.Argv)-1] += "," + in.spare.Peer
	}
	in.launchAll()
	in.resolve("startup-waiting", "gone for good", chores{"correct the peers": func() {
		in.Kill()
		for _, n := range in.Nodes {
			n.Argv = append(n.Argv, peersOf(in.Nodes...)...)
		}
		must(in.t, in.Start(in.t.Context()))
	}})
	in.createTopics()
}

// createTopics is for a cluster that a scenario has founded.
func (in *incident) createTopics() {
	for _, topic := range []string{"orders", "single"} {
		in.createOn(topic, in.third().ID)
		in.produce(in.client(), topic, "record-new-"+topic)
	}
}

func (in *incident) newClusterKept() {
	in.foundAgain()
	former := slices.Clone(in.acknowledged)
	in.repair = nil
	in.awaitProblem("cluster-refounded", "")
	in.createTopics()
	in.resolve("cluster-refounded", "this cluster has your data", chores{"directories aside": func() { in.unmount(in.victim) }}, former...)
}

func onClusterWithACLs(t *testing.T) *incident {
	return withTopics(startSite(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"))
}

func (in *incident) accessReview() {
	in.victim, in.Nodes = in.spare, append(in.Nodes, in.spare)
	must(in.t, in.spare.Start(in.t.Context()))
	in.run("acl create --allow-principal alice --operation read --topic orders", "")
	in.Kill()
	in.loseDisks(in.victim)
	in.relaunch(in.victim)
	in.awaitLog(in.victim, "waiting to join")
	must(in.t, os.WriteFile(in.victim.DataDir+"/metadata.lost", nil, 0o600)) // as after a reset
	in.launchAll()
	setting := regexp.MustCompile(`ringlog\.reviewed\.access=\w+`).FindString(in.awaitProblem("startup-waiting", "review").Remedy)
	in.resolve("startup-waiting", "", chores{"set " + setting: func() { in.victim.Argv = argvWith(in.victim, setting) }})
}

func onClusterWithFullSalvage(t *testing.T) *incident {
	return startIncident(t, false, "ringlog.salvage.max.bytes=1")
}

func (in *incident) lostMarker() {
	producer := in.client(kgo.TransactionalID("id"))
	must(in.t, producer.BeginTransaction())
	in.produce(producer, "single", "record-transactional")
	restore := (&restoreSite{site: in.site}).snapshot(in.victim)
	must(in.t, producer.EndTransaction(in.t.Context(), kgo.TryCommit))
	in.eventually("txn describe id", "CompleteCommit")
	in.whileStopped(restore)
	in.resolve("transactions-hanging", "salvage is full", chores{"raise ringlog.salvage.max.bytes": func() {
		in.run(fmt.Sprintf("config set broker %d ringlog.salvage.max.bytes=100000000", in.victim.ID), "")
	}})
	in.resolve("transactions-hanging", "salvage has room", nil)
	in.run("salvage replay single --execute --open-transactions replay", "")
	in.produce(in.client(), "single", "last")
	committed := in.valuesFrom("single", map[int32]kgo.Offset{0: kgo.NewOffset().At(0)}, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if !slices.Contains(committed, "record-transactional") {
		in.t.Errorf("the committed records are %q", committed)
	}
}
