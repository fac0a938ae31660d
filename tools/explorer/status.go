package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

// status is the output of `ringlog cluster status --json`.
type status struct {
	ClusterID string `json:"cluster_id"`
	Healthy   bool
	Problems  []string
	Brokers   []struct {
		ID    int32
		State string
		Disks []struct{ Path, State string }
	}
	Offline         []statusPartition `json:"offline_partitions"`
	UnderReplicated []statusPartition `json:"under_replicated_partitions"`
	Findings        []problem
	Notes           []problem
}

type statusPartition struct {
	Topic     string
	Partition int32
	Disputes  []struct{ From, To int64 }
}

type problem struct {
	Kind, Summary, Remedy string
	Unhealthy             bool
	Broker                *int32
	Fixes                 []adminwire.Fix
}

// reports tells whether the kind of some problem contains the text.
func (s status) reports(kind string) bool {
	return slices.ContainsFunc(s.Findings, func(p problem) bool { return strings.Contains(p.Kind, kind) })
}

func (r *run) status() (s status) {
	if c := r.query(remedyTimeout, "cluster", "status", "--json"); !c.decode(&s) || !s.Healthy && len(s.Problems) == 0 {
		s = status{Problems: []string{"no broker responds"}}
	}
	for _, p := range slices.Concat(s.Offline, s.UnderReplicated) {
		if len(p.Disputes) > 0 {
			r.ledger.reported[partition{p.Topic, p.Partition}] = true
		}
	}
	s.Healthy = s.Healthy || r.failsOnlyByException(s)
	return s
}

// acceptDisputes excuses the offsets that status says an unclean election will discard.
func (r *run) acceptDisputes(s status) {
	for _, p := range slices.Concat(s.Offline, s.UnderReplicated) {
		for _, dispute := range p.Disputes {
			r.ledger.stated(partition{p.Topic, p.Partition}, dispute.From, dispute.To)
		}
	}
}

// noteSalvage records what the cluster has set aside or evicted, if status reports it.
func (r *run) noteSalvage(s status) {
	failing := s.reports("tier-records-set-aside") || s.reports("tier-store-superseded")
	if failing || s.reports("tier-objects-held") {
		remote := marks{}
		remote.addTree(r.dir, remoteDir)
		for m := range remote {
			e := &r.ledger.entries[m]
			e.salvaged, e.failedStatus, r.ledger.reported[e.partition] = true, e.failedStatus || failing, true
		}
	}
	if !s.reports("salvage") && len(s.Notes) == 0 {
		return
	}
	var list salvageList
	r.query(remedyTimeout, "salvage", "list", "--json").decode(&list)
	for m := range r.exportSalvage(r.ledger.noteListed(list)) {
		r.ledger.entries[m].salvaged = true
	}
	for m := range r.exportSalvage(r.ledger.noteLostOutcomes(list)) {
		r.ledger.entries[m].setAside = true
	}
}

func (r *run) exportSalvage(selection string) marks {
	if selection == "" {
		return nil
	}
	return exportedMarks(r.query(remedyTimeout, "salvage", "export", selection).output)
}

// exportedMarks returns the marks in the JSON lines of an export.
func exportedMarks(output []byte) marks {
	exported := marks{}
	for line := range bytes.Lines(output) {
		var binary struct {
			Value []byte `json:"value_base64"`
		}
		if exported.addAll(line); json.Unmarshal(line, &binary) == nil {
			exported.addAll(binary.Value)
		}
	}
	return exported
}

// describe summarizes why a cluster is not healthy.
func (r *run) describe(s status) string {
	reasons := slices.Clone(s.Problems)
	for _, n := range r.filter(func(n *node) bool { return !n.Running() }) {
		reasons = append(reasons, fmt.Sprintf("node %d exits with %q", n.ID, oneLine(n.lastWords())))
	}
	return strings.ReplaceAll(strings.Join(reasons, "; "), r.dir+"/", "")
}
