package main

// The routine events are:
//
//   - Restart and crash: SIGTERM or SIGKILL, for one node, several or all.
//   - Reboot: the node gets a new boot id. The page cache survives.
//   - Cold copy: copies replace one or all disks of a stopped node.
//   - New address: the node moves to another loopback address, and the others get the new --peers as the runbook says.
//   - Upgrade: with -previous, 30% of the clusters start on that release. Nodes upgrade in any order, with or without
//     finalization.
//   - Scaling: new brokers join, balance runs, and decommission must succeed.
//   - Changes while a node is down: its shards or journal; cluster and topic settings, topics, partitions, trims, users
//     and ACLs, sometimes so many that it needs a snapshot.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

const bootIDPath = "/proc/sys/kernel/random/boot_id"

// reboot makes the node start in a private mount namespace, where a file with a new boot id covers the kernel's.
func (n *node) reboot() error {
	file, id := filepath.Join(n.dir, "boot_id"), rand.Text()
	if err := os.WriteFile(file, []byte(id), 0o644); err != nil {
		return err
	}
	n.launcher = []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" ` + bootIDPath + ` && exec "$@"`, file}
	if os.Geteuid() != 0 {
		n.launcher = slices.Insert(n.launcher, 1, "--map-root-user")
	}
	if seen, err := exec.Command(n.launcher[0], append(n.launcher[1:], "cat", bootIDPath)...).CombinedOutput(); string(seen) != id {
		return errors.Join(fmt.Errorf("a reboot needs unshare, and root or user namespaces: %s", seen), err)
	}
	return nil
}

// maintain applies a step to stopped nodes. Unlike a storage fault, it excuses nothing.
func (r *run) maintain(nodes []*node, s step) (err error) {
	r.halt(nodes, (*node).stop)
	for _, n := range nodes {
		switch s.Action {
		case Reboot:
			err = errors.Join(err, n.reboot())
		case ColdCopy:
			for _, path := range r.coldCopyPaths(n, s.Disk) {
				err = errors.Join(err, copyTree(path, snapshotPath(path, "copy")), restore(path, "copy"))
			}
		case Readdress:
			r.readdress(n)
		}
	}
	// The runbook for new addresses restarts a node if all that it lists have moved.
	stranded := r.filter(func(n *node) bool {
		listed := func(peer *node) bool { return strings.Contains(n.Argv[slices.Index(n.Argv, "--peers")+1], peer.Peer) }
		return s.Action == Readdress && n.Running() && !slices.ContainsFunc(r.members(), listed)
	})
	r.halt(stranded, (*node).stop)
	return errors.Join(err, r.start(stranded))
}

// readdress moves a node to the next loopback address. The others list that from their next startup.
func (r *run) readdress(n *node) {
	for _, address := range []*string{&n.Kafka, &n.Admin, &n.Peer, &n.Native} {
		if *address == "" {
			continue
		}
		old := netip.MustParseAddrPort(*address)
		*address = netip.AddrPortFrom(old.Addr().Next(), old.Port()).String()
		for _, other := range r.nodes {
			for i, argument := range other.argv {
				other.argv[i] = strings.ReplaceAll(argument, old.String(), *address)
			}
		}
	}
}

// unlist takes a node out of every node's --peers.
func (r *run) unlist(gone *node) {
	for _, n := range r.nodes {
		peers := &n.argv[slices.Index(n.argv, "--peers")+1]
		*peers = strings.Join(slices.DeleteFunc(strings.Split(*peers, ","), func(peer string) bool { return peer == gone.Peer || peer == gone.PeerAdvertised }), ",")
	}
}

// scaleDown must succeed if all nodes run and three brokers remain.
func (r *run) scaleDown(n *node) {
	if len(r.serving()) <= 3 || len(r.filter((*node).Running)) < len(r.members()) {
		return
	}
	if c := r.command(remedyTimeout, "cluster", "decommission", fmt.Sprint(n.ID), "--wait", checkTimeout.String()); !c.ok {
		r.findings = append(r.findings, finding{stuck, fmt.Sprintf("the decommission of broker %d fails: %s", n.ID, oneLine(string(c.errors)))})
		return
	}
	r.retire(n)
	r.unlist(n)
}

// partitionCount is the name under which Configure adds partitions.
const partitionCount = "partitions"

// configure changes a setting of a topic, or else of the cluster.
func configure(ctx context.Context, admin *kadm.Client, s step) (err error) {
	name, value, _ := strings.Cut(s.What, "=")
	var responses kadm.AlterConfigsResponses
	switch change := []kadm.AlterConfig{{Name: name, Value: &value}}; {
	case name == partitionCount:
		count, _ := strconv.Atoi(value) // the broker rejects 0
		grown, err := admin.UpdatePartitions(ctx, count, s.Topic)
		return errors.Join(err, grown.Error())
	case s.Topic == "":
		responses, err = admin.AlterBrokerConfigs(ctx, change)
	default:
		responses, err = admin.AlterTopicConfigs(ctx, change, s.Topic)
	}
	for _, response := range responses {
		err = errors.Join(err, response.Err)
	}
	return err
}

// churn makes more changes than the metadata log keeps.
func (r *run) churn() error {
	const clients, changes = 100, 22
	var running errgroup.Group
	for c := range clients {
		running.Go(func() error {
			return r.withClient(remedyTimeout, func(ctx context.Context, client *kgo.Client) (err error) {
				for i := 0; i < changes && err == nil; i++ {
					err = configure(ctx, kadm.NewClient(client), step{What: fmt.Sprint("log.index.interval.bytes=", 4096+c*changes+i)})
				}
				return err
			})
		})
	}
	return running.Wait()
}

// addSettings adds what Configure can change to a broker's subjects, under the keys that the ledger has for it.
func addSettings(ctx context.Context, broker kmsg.Requestor, v view, subjects map[string]bool) error {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker}}
	for _, t := range v.Topics {
		subjects[fmt.Sprint(*t.Topic, partitionCount, "=", len(t.Partitions))] = true
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: *t.Topic})
	}
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	for _, resource := range response.Resources {
		for _, c := range resource.Configs {
			dynamic := c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig
			if dynamic && c.Value != nil {
				subjects[resource.ResourceName+c.Name+"="+*c.Value] = true
			}
		}
	}
	return nil
}

// coldCopyPaths returns all disks of a node that has not shut down cleanly since a crash. A copy of only one of them
// equals a snapshot from just before the crash, which is rule 6 of the fault model.
func (r *run) coldCopyPaths(n *node, disk string) []string {
	medium, _ := os.ReadFile(filepath.Join(n.paths("")[0], "ringlog.medium"))
	if r.plan.has(Kill) && strings.Contains(string(medium), "\nserving\n") {
		return n.paths("")
	}
	return n.paths(disk)
}
