// Package restart decides from metadata whether a rolling restart may go on.
//
// It waits only for what time repairs. A partition with too few replicas to survive a stop is reported by Limits
// instead, and replicas that a reassignment is adding do not count until it completes.
//
// This package is implementation, and can change in any release.
package restart

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/meta"
)

// Names says whether a description may name a topic.
type Names bool

// The values of Names.
const (
	WithNames    Names = true
	WithoutNames Names = false
)

// Lagging returns why a node cannot yet stand in for another, or nil. The result does not depend on other nodes being up.
func Lagging(image *meta.Image, node int32, names Names) error {
	if !image.Alive(node) {
		return fmt.Errorf("node %d is down or fenced", node)
	}
	// The second of two nominated nodes never votes: two voters are less available than one.
	if voters, nominated := image.Voters(); len(nominated) > 2 && slices.Contains(nominated, node) && !slices.Contains(voters, node) {
		return fmt.Errorf("node %d does not vote in the metadata quorum yet", node)
	}
	var hosted, behind tally
	for topic, p := range image.Partitions() {
		if slices.Contains(p.Established(), node) {
			hosted.add(topic, p)
			if !slices.Contains(p.ISR, node) {
				behind.add(topic, p)
			}
		}
	}
	if behind.count > 0 {
		return fmt.Errorf("node %d has %d of %d replicas out of sync%s", node, behind.count, hosted.count, behind.example(names))
	}
	return nil
}

// Needed returns the nodes on which the cluster depends: those that vote, are to vote, or hold replicas.
func Needed(image *meta.Image) (nodes []int32) {
	hosts := map[int32]bool{}
	for _, p := range image.Partitions() {
		for _, id := range p.Established() {
			hosts[id] = true
		}
	}
	for _, m := range image.Members() {
		if m.Voter || m.Nominated || hosts[m.ID] {
			nodes = append(nodes, m.ID)
		}
	}
	return nodes
}

// Limits describes what a stop interrupts even when everything is in sync, or returns "".
func Limits(image *meta.Image, names Names) string {
	var single, strict tally
	for topic, p := range image.Partitions() {
		if replicas := len(p.Established()); replicas == 1 {
			single.add(topic, p)
		} else if int(p.MinISR) >= replicas {
			strict.add(topic, p)
		}
	}
	var limits []string
	if single.count > 0 {
		limits = append(limits, fmt.Sprintf("%d partition(s) with one replica go offline with their node%s", single.count, single.example(names)))
	}
	if strict.count > 0 {
		limits = append(limits, fmt.Sprintf("%d partition(s) need every replica for acks=all%s", strict.count, strict.example(names)))
	}
	if voters, _ := image.Voters(); len(voters) < 3 {
		limits = append(limits, fmt.Sprintf("metadata cannot change while one of the voters %v is down", voters))
	}
	return strings.Join(limits, "; ")
}

// tally counts partitions and names the first.
type tally struct {
	count int
	first string
}

func (t *tally) example(names Names) string {
	if names == WithoutNames {
		return ""
	}
	return ", including " + t.first
}

func (t *tally) add(topic *meta.Topic, p *meta.Partition) {
	if t.count++; t.count == 1 {
		t.first = fmt.Sprintf("%s-%d", topic.Name, p.ID)
	}
}
