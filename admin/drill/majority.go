package drill

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"ringlog/admin/drill/devcluster"
)

// loseMajority destroys the disks of all nodes but one, and follows the runbook in docs/operating/recovery.md.
func loseMajority(ctx context.Context, r *Run) error {
	controller, err := r.Find(Controller, 0)
	if err != nil {
		return err
	}
	survivor := r.Nodes[int(controller.ID)%len(r.Nodes)] // a follower may not know of the last commits
	lost := &devcluster.Cluster{Nodes: slices.DeleteFunc(slices.Clone(r.Nodes), func(n *devcluster.Node) bool { return n == survivor })}
	lost.Kill()
	for _, n := range lost.Nodes {
		r.Log(fmt.Sprintf("node %d: kill -9, disk erased", n.ID))
		if err := os.RemoveAll(n.DataDir); err != nil {
			return err
		}
	}
	r.Log(fmt.Sprintf("node %d: SIGTERM, then ringlog cluster recover", survivor.ID))
	if err := survivor.Stop(); err != nil {
		return err
	}
	offline, err := r.recoverFrom(ctx, survivor)
	if err != nil {
		return err
	}
	r.Log("all nodes: starting")
	if err := r.Start(ctx); err != nil || len(offline) == 0 {
		return err
	}
	r.Log("ringlog cluster elect --unclean " + strings.Join(offline, " "))
	return devcluster.Await(ctx, "unclean elections", func(ctx context.Context) error {
		_, err := r.command(ctx, append([]string{"cluster", "elect", "--unclean", "--brokers", survivor.Kafka}, offline...)...)
		return err
	})
}

// recoverFrom runs `ringlog cluster recover` and returns the topics that need an unclean election.
func (r *Run) recoverFrom(ctx context.Context, survivor *devcluster.Node) (topics []string, err error) {
	output, err := r.command(ctx, "cluster", "recover", "--yes", "--json", "--data-dir", survivor.DataDir)
	if err != nil {
		return nil, err
	}
	var report struct {
		Partitions []struct {
			Topic   string
			Offline bool `json:"needs_unclean_election"`
		}
	}
	if err := json.Unmarshal(output, &report); err != nil {
		return nil, err
	}
	for _, p := range report.Partitions {
		if p.Offline {
			topics = append(topics, p.Topic)
		}
	}
	return slices.Compact(topics), nil
}

// command runs the binary under test and returns its standard output.
func (r *Run) command(ctx context.Context, arguments ...string) ([]byte, error) {
	var stderr strings.Builder
	command := exec.CommandContext(ctx, r.options.Cluster.Binary, arguments...)
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("ringlog %s: %w: %s", strings.Join(arguments, " "), err, &stderr)
	}
	return output, nil
}
