package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// commandTimeout interrupts a command that waits for something that faults prevent.
	commandTimeout = 4 * sessionTimeout
	// remedyTimeout is for the commands that run after the faults have ended.
	remedyTimeout = time.Minute
)

// result is the outcome of a command.
type result struct {
	ok             bool
	output, errors []byte
}

func (c result) decode(into any) bool {
	return json.NewDecoder(bytes.NewReader(c.output)).Decode(into) == nil
}

func oneLine(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	return text[:min(len(text), 700)]
}

// query runs the CLI against the serving brokers, and kills it after the timeout.
func (r *run) query(timeout time.Duration, arguments ...string) result {
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()
	// Without a broker the list names the stopped ones, so that the CLI never falls back to its default address.
	brokers := r.serving()
	if len(brokers) == 0 {
		brokers = r.nodes[:r.plan.Deployment.Brokers]
	}
	var output, errors bytes.Buffer
	command := exec.CommandContext(ctx, r.binaries.Current, arguments...)
	command.Env, command.Stdout, command.Stderr = []string{"RINGLOG_BROKERS=" + strings.Join(addresses(brokers), ",")}, &output, &errors
	command.Dir = r.dir
	err := command.Run()
	if state := command.ProcessState; state != nil {
		r.commands, r.commandCPU = r.commands+1, r.commandCPU+state.UserTime()+state.SystemTime()
	}
	return result{err == nil, output.Bytes(), errors.Bytes()}
}

// command is a query that is traced.
func (r *run) command(timeout time.Duration, arguments ...string) result {
	c := r.query(timeout, arguments...)
	r.logf("  ringlog %s: succeeded=%t %s", strings.Join(arguments, " "), c.ok, oneLine(string(c.output)+string(c.errors)))
	return c
}

// repeated runs the command of a step, after a first attempt that is killed if the step says so.
func (r *run) repeated(s step, arguments ...string) result {
	arguments = append(arguments, "--wait", (2 * sessionTimeout).String()) // for brokers that are starting
	if s.Duration > 0 {
		r.command(s.Duration, arguments...)
	}
	return r.command(commandTimeout, arguments...)
}

func (r *run) operate(s step) error {
	nodes := r.selected(s.Nodes)
	if len(nodes) < len(s.Nodes) || len(r.serving()) == 0 && s.Action != Recover {
		return nil
	}
	switch s.Action {
	case Elect:
		r.repeated(s, "cluster", "elect")
	case ElectUnclean:
		r.electUnclean(s)
	case Balance:
		r.repeated(s, "cluster", "balance", "--execute")
	case Finalize:
		r.repeated(s, "cluster", "upgrade", "finalize")
	case Trim:
		r.trimmed(s.Topic, -1, int64(s.Pick))
		if r.repeated(s, "topic", "trim", s.Topic, "--to", fmt.Sprint(s.Pick), "--yes").ok {
			r.ledger.noteTrimmed(s.Topic, int64(s.Pick))
		}
	case Mirror:
		r.repeated(s, "mirror", "create", s.Topic, "--source", r.source.Kafka, "--topics", s.Topic, "--interval", "1s")
	case Promote:
		r.promote(s, 2*sessionTimeout)
	case Move:
		r.repeated(s, "disk", "move", s.Topic, "--broker", fmt.Sprint(nodes[0].ID), "--to", nodes[0].paths(s.Disk)[0])
	case Drain:
		r.drain(nodes[0], s)
	case Decommission:
		if r.plan.Routine {
			r.scaleDown(nodes[0])
		} else if r.repeated(s, "cluster", "decommission", fmt.Sprint(nodes[0].ID)).ok {
			r.retire(nodes[0])
		}
	case Recover:
		r.recoverCluster(s, nil)
	default:
		return fmt.Errorf("unknown action %q", s.Action)
	}
	return nil
}

// retire switches off a node that the cluster has removed. Its copies are not excused: the cluster gave them up.
func (r *run) retire(n *node) {
	n.kill()
	n.removed = true
}

// trimmed excuses the records before an offset, in one partition or, with a negative index, in all.
func (r *run) trimmed(topic string, index int32, offset int64) {
	r.ledger.excuse(func(_ mark, e entry) bool {
		return e.topic == topic && (index < 0 || e.index == index) && e.offset < offset
	})
}

var statedOffset = regexp.MustCompile(`offset (\d+)`)

// electUnclean is the choice of an operator who does not wait for the other replicas. It excuses what the command states.
func (r *run) electUnclean(s step) {
	r.acceptDisputes(r.status())
	var elections []struct {
		Topic     string
		Partition int32
		Elected   bool
		Message   string
	}
	c := r.repeated(s, "cluster", "elect", "--unclean", s.Topic, "--json")
	if !c.decode(&elections) && !bytes.Contains(c.errors, []byte("no broker answers")) || s.Duration > 0 {
		r.trimmed(s.Topic, -1, math.MaxInt64) // the statement was not seen
		r.ledger.stateOutcomes(func(e entry) bool { return e.topic == s.Topic })
	}
	for _, e := range elections {
		if match := statedOffset.FindStringSubmatch(e.Message); match != nil || !e.Elected && !strings.Contains(e.Message, "no replica") {
			var first int64
			if match != nil {
				first, _ = strconv.ParseInt(match[1], 10, 64) // digits
			}
			r.ledger.stated(partition{e.Topic, e.Partition}, first, math.MaxInt64)
		}
	}
}

// drain must not succeed silently after it has copied corrupt batches.
func (r *run) drain(n *node, s step) {
	source := n.paths(s.Disk)[0]
	corrupt := corruptOn(source)
	maps.DeleteFunc(corrupt, func(m mark, _ bool) bool { return !n.spoiled[m] }) // a write that is under way looks corrupt too
	// The operator keeps the disk.
	defer r.query(commandTimeout, "disk", "drain", source, "--broker", fmt.Sprint(n.ID), "--cancel")
	c := r.repeated(s, "disk", "drain", source, "--broker", fmt.Sprint(n.ID))
	if !c.ok || s.Duration > 0 || bytes.Contains(bytes.ToLower(slices.Concat(c.output, c.errors)), []byte("corrupt")) {
		return
	}
	for _, target := range slices.DeleteFunc(n.paths(""), func(path string) bool { return path == source }) {
		for m := range corruptOn(target) {
			if corrupt[m] {
				r.findings = append(r.findings, finding{falseSuccess, fmt.Sprintf("disk drain copied a corrupt batch of %v and did not say so", r.ledger.entries[m].partition)})
				return
			}
		}
	}
}

// recoverCluster follows the runbook for a lost quorum. Without a given survivor it takes the one that knows the most.
// It leaves the nodes stopped.
func (r *run) recoverCluster(s step, survivor *node) {
	type report struct {
		Term  uint64 `json:"last_term"`
		Index uint64 `json:"last_index"`
	}
	r.halt(r.members(), (*node).kill)
	if survivor != nil {
		r.previewRecovery(survivor, s)
	}
	var best report
	for _, n := range slices.Backward(r.filter(func(*node) bool { return survivor == nil })) { // among equals, a controller
		var found report
		c := r.previewRecovery(n, s)
		if bytes.Contains(slices.Concat(c.output, c.errors), []byte("is already recovered")) {
			survivor = n
			break
		}
		if c.decode(&found) && cmp.Or(cmp.Compare(found.Term, best.Term), cmp.Compare(found.Index, best.Index)) > 0 {
			best, survivor = found, n
		}
	}
	if survivor == nil {
		return
	}
	// The command states that what the survivor lacks is lost. With dedicated controllers it says so only of metadata.
	held := r.copies([]*node{survivor})
	arguments := []string{"cluster", "recover", "--yes", "--data-dir", survivor.dataDirs()}
	if s.Duration > 0 {
		r.command(s.Duration, arguments...)
	}
	if c := r.command(remedyTimeout, arguments...); !c.ok && !bytes.Contains(c.errors, []byte("already recovered")) {
		return
	}
	r.ledger.excuse(func(m mark, e entry) bool {
		return !held[m] && (e.partition == metadataLog || r.plan.Deployment.Controllers == 0)
	})
	r.ledger.stateOutcomes(func(entry) bool { return r.plan.Deployment.Controllers == 0 && len(r.ledger.damaged) > 0 })
	r.excuseOrphans(func(m mark, _ entry) bool { return !held[m] })
	for _, n := range r.members() {
		if n != survivor {
			r.command(remedyTimeout, "cluster", "recover", "--data-dir", n.dataDirs(), "--join")
		}
		if peers := slices.Index(n.argv, "--peers") + 1; !n.isBroker() && survivor.isBroker() && !strings.Contains(n.argv[peers], cmp.Or(survivor.PeerAdvertised, survivor.Peer)) {
			n.argv[peers] += "," + cmp.Or(survivor.PeerAdvertised, survivor.Peer)
		}
	}
}

// previewRecovery makes the dry run of cluster recover, and accepts the older disks that its errors name. Outside
// a step of the history all disks are mounted, so it also replaces the empty ones that they name.
func (r *run) previewRecovery(n *node, s step) result {
	for left := len(n.paths("")); ; left-- {
		c := r.query(remedyTimeout, "cluster", "recover", "--data-dir", n.dataDirs(), "--dry-run", "--json")
		words := string(c.output) + string(c.errors)
		if !c.ok {
			r.logf("  node %d cannot be recovered: %s", n.ID, oneLine(words))
		}
		switch older, lost := olderDisk.FindStringSubmatch(words), lostDisk.FindStringSubmatch(words); {
		case left > 0 && older != nil:
			r.command(remedyTimeout, "disk", "accept", older[1])
		case left > 0 && lost != nil && s.Action != Recover && len(glob(lost[1], "*")) == 0:
			r.command(remedyTimeout, "disk", "replace", lost[1])
		default:
			return c
		}
	}
}

// excuseOrphans excuses the records and offsets of the topics whose creation a command said it would undo.
func (r *run) excuseOrphans(undone func(mark, entry) bool) {
	for m, creation := range r.ledger.entries {
		if creation.partition == metadataLog && !creation.deletes && undone(mark(m), creation) {
			r.ledger.excuse(func(_ mark, e entry) bool {
				return e.topic == creation.key || e.partition == offsetsLog && creation.key == r.plan.Topics[0].Name
			})
		}
	}
}
