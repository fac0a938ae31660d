// Package salvageadmin lists, exports, replays and drops the records that brokers have set aside, through the Kafka protocol.
//
// A record is identified by its partition, leader epoch, offset and a checksum of its content, so copies on several
// followers count once. A replay stores no position: each replayed record names its origin in a header, and a replay
// first reads its target to learn which records are there already.
//
// This package is implementation, and can change in any release.
package salvageadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// Entry is a range of records that one replica has set aside.
type Entry = adminwire.SalvageEntry

// Listing is the salvage of a cluster, as far as the user may describe its topics.
type Listing struct {
	Entries []Entry                 `json:"entries"`
	Evicted []Entry                 `json:"evicted"`
	Held    []adminwire.SalvageHeld `json:"held"`
	Missing []Missing               `json:"missing"`
}

// Missing is a broker that may have entries which a Listing lacks.
type Missing struct {
	Broker int32  `json:"broker"`
	Error  string `json:"error"`
}

// List asks every registered broker.
func List(ctx context.Context, client *kgo.Client) (Listing, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	cluster, err := request.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(cluster.ErrorCode)
	}
	if err != nil {
		return Listing{}, fmt.Errorf("listing the brokers: %w", err)
	}
	responses, errs := make([]adminwire.SalvageResponse, len(cluster.Brokers)), make([]error, len(cluster.Brokers))
	var calls sync.WaitGroup
	for i, b := range cluster.Brokers {
		if b.IsFenced {
			errs[i] = errors.New("it is fenced")
			continue
		}
		calls.Go(func() {
			responses[i], _, errs[i] = send(ctx, client, b.NodeID, adminwire.SalvageRequest{Op: adminwire.SalvageList})
		})
	}
	calls.Wait()
	l := Listing{[]Entry{}, []Entry{}, []adminwire.SalvageHeld{}, []Missing{}}
	for i, r := range responses {
		l.Entries, l.Evicted, l.Held = append(l.Entries, r.Entries...), append(l.Evicted, r.Evicted...), append(l.Held, r.Held...)
		if errs[i] != nil {
			r.Incomplete = errs[i].Error()
		}
		if r.Incomplete != "" {
			l.Missing = append(l.Missing, Missing{cluster.Brokers[i].NodeID, r.Incomplete})
		}
	}
	slices.SortFunc(l.Entries, compareEntries)
	slices.SortFunc(l.Evicted, compareEntries)
	return l, nil
}

// compareEntries puts the longest of the entries that start at one offset first: it knows how more transactions ended.
func compareEntries(a, b Entry) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), strings.Compare(a.TopicID, b.TopicID), cmp.Compare(a.Partition, b.Partition),
		cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To), a.Time.Compare(b.Time), strings.Compare(a.ID, b.ID))
}

// byPartition sorts entries and splits them into those of one partition each.
func byPartition(entries []Entry) (groups [][]Entry) {
	for _, e := range slices.SortedFunc(slices.Values(entries), compareEntries) {
		if last := len(groups) - 1; last >= 0 && groups[last][0].TopicID == e.TopicID && groups[last][0].Partition == e.Partition {
			groups[last] = append(groups[last], e)
		} else {
			groups = append(groups, []Entry{e})
		}
	}
	return groups
}

// Select reduces a listing to some topics and ids, unless both are empty. unknown are the ids that it lacks.
// No broker is missing if only ids are wanted and all of them are known.
func (l *Listing) Select(topics, ids []string) (unknown []string) {
	if len(topics)+len(ids) == 0 {
		return nil
	}
	unselected := func(e Entry) bool { return !slices.Contains(topics, e.Topic) && !slices.Contains(ids, e.ID) }
	l.Entries, l.Evicted = slices.DeleteFunc(l.Entries, unselected), slices.DeleteFunc(l.Evicted, unselected)
	l.Held = slices.DeleteFunc(l.Held, func(h adminwire.SalvageHeld) bool {
		return !slices.Contains(topics, h.Topic) && !slices.Contains(ids, h.ID)
	})
	unknown = slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		named := func(e Entry) bool { return e.ID == id }
		return slices.ContainsFunc(l.Entries, named) || slices.ContainsFunc(l.Evicted, named) ||
			slices.ContainsFunc(l.Held, func(h adminwire.SalvageHeld) bool { return h.ID == id })
	})
	if len(topics)+len(unknown) == 0 {
		l.Missing = []Missing{}
	}
	return unknown
}

// HasTransaction reports whether an entry has the transaction that began at offset first and lost its outcome.
func (l *Listing) HasTransaction(topic string, partition int32, first int64) bool {
	return slices.ContainsFunc(l.Entries, func(e Entry) bool {
		return e.Reason == "lost-outcome" && e.Topic == topic && e.Partition == partition && e.From == first
	})
}

// ToReplay returns the entries that have no confirmed replay, and those that ids name.
func (l *Listing) ToReplay(ids []string) []Entry {
	return slices.DeleteFunc(slices.Clone(l.Entries), func(e Entry) bool { return e.Replayed && !e.Unconfirmed && !slices.Contains(ids, e.ID) })
}

// ToDrop returns the entries, the evictions, and the held logs that ids name. It removes the latter from Held.
func (l *Listing) ToDrop(ids []string) []Entry {
	entries := slices.Concat(l.Entries, l.Evicted)
	l.Held = slices.DeleteFunc(l.Held, func(h adminwire.SalvageHeld) bool { // nobody has seen its records, so it must be named
		named := slices.Contains(ids, h.ID)
		if named {
			entries = append(entries, Entry{ID: h.ID, Broker: h.Broker, Topic: h.Topic, Partition: h.Partition, To: -1, Reason: "held"})
		}
		return named
	})
	return entries
}

// Drop deletes an entry, or the report of its eviction. It is no error if the entry is gone already.
func Drop(ctx context.Context, client *kgo.Client, e Entry) error {
	_, _, err := send(ctx, client, e.Broker, adminwire.SalvageRequest{Op: adminwire.SalvageDrop, ID: e.ID})
	if errors.Is(err, kerr.ResourceNotFound) {
		return nil
	}
	return err
}
