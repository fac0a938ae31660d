package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/salvageadmin"
	"ringlog/meta"
)

// salvageSelection is one entry, or all entries of a topic.
type salvageSelection struct {
	salvageadmin.Listing
	topic string
	ids   []string
}

// selectSalvage takes the parameter id, or else topic. It fails if a broker that does not respond could have more.
func (c *Console) selectSalvage(r *request) (*salvageSelection, error) {
	if r.ReadOnly() {
		return nil, r.requireCluster(meta.OpAlter)
	}
	s, topics := new(salvageSelection), []string{r.text("topic")}
	if id := r.text("id"); id != "" {
		s.ids, topics = []string{id}, nil
	} else if topics[0] == "" {
		return nil, invalid("id or topic is required")
	}
	err := c.withClient(r.ctx, c.operator(r), func(ctx context.Context, client *kgo.Client) (err error) {
		ctx, cancel := context.WithTimeout(ctx, min(r.peerTimeout, changeTimeout/2))
		defer cancel()
		s.Listing, err = salvageadmin.List(ctx, client)
		return err
	})
	if err != nil {
		return nil, err
	}
	s.Select(topics, s.ids)
	switch entries := slices.Concat(s.Entries, s.Evicted); {
	case len(s.Missing) > 0:
		return nil, fmt.Errorf("entries may be missing from broker %d (%s); those of other brokers can be selected by id", s.Missing[0].Broker, s.Missing[0].Error)
	case len(entries) > 0:
		s.topic = entries[0].Topic
	case len(s.Held) > 0:
		s.topic = s.Held[0].Topic
	default:
		return nil, notFound("there is no such salvage entry among those that you may describe")
	}
	if named := r.text("topic"); named != "" && named != s.topic {
		return nil, invalid("the entry belongs to topic %q, not %q", printable(s.topic), printable(named))
	}
	return s, nil
}

// readableSalvage is selectSalvage for work that needs all the records, and some operations on their topic.
func (c *Console) readableSalvage(r *request, needs ...meta.Operation) (*salvageSelection, error) {
	s, err := c.selectSalvage(r)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(s.Evicted, salvageadmin.Entry.IsMissing) {
		return nil, conflict("some selected records are missing; if you still have their disk, start its node with it, or else select other entries by id")
	}
	if len(s.Evicted)+len(s.Held) > 0 {
		return nil, conflict("some selected records are evicted or held, and cannot be read; select other entries by id")
	}
	if slices.ContainsFunc(s.Entries, func(e salvageadmin.Entry) bool { return !e.Orphan }) {
		for _, op := range needs {
			if err := r.require(op, meta.ACLTopic, s.topic); err != nil {
				return nil, err
			}
		}
	}
	return s, r.precheckOrphans(s.Entries)
}

// precheckOrphans requires Alter on the cluster for the entries of a deleted topic. Their broker may have no authorizer.
func (r *request) precheckOrphans(entries []salvageadmin.Entry) error {
	if slices.ContainsFunc(entries, func(e salvageadmin.Entry) bool { return e.Orphan }) {
		return r.precheckCluster(meta.OpAlter)
	}
	return nil
}

// salvageActions are what a user may do with an entry.
type salvageActions struct {
	salvageadmin.Entry
	Read, Replay, Drop bool
}

// SalvageActions follows the rules of the Kafka frontend, which enforces them.
func (s *screen) SalvageActions(e salvageadmin.Entry) salvageActions {
	may := func(op meta.Operation) bool {
		return e.Orphan && s.Operates() || !e.Orphan && s.Request.Allows(op, meta.ACLTopic, e.Topic)
	}
	read := e.EvictedFor == "" && !e.DiskOffline && may(meta.OpRead)
	return salvageActions{e, read, read && may(meta.OpWrite), s.Operates() || may(meta.OpDelete)}
}
