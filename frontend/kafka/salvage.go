package kafka

// The requests of `ringlog salvage` travel in adminwire.SalvageTag of an empty DescribeProducers or DeleteRecords request.
// The rules of those APIs check nothing in an empty request, so all authorization is here:
//
//	list                         shows the topics with Describe
//	read                         Read on the topic
//	check-replay, mark-replayed  Read and Write on the topic; the former also Write on another target
//	drop                         Delete on the topic, or Alter on the cluster
//
// The broker cannot verify a replay, so mark-replayed confirms one only for a user who could also drop the entry.
//
// ACLs name topics, and a name can be used again. An entry whose topic id is not in the metadata therefore needs Alter
// on the cluster for everything.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/replication/salvage"
)

// salvagePageBytes bounds one read, except for its first batch.
const salvagePageBytes = 1 << 20

// salvageResponseBytes is what the response to a salvage request may hold: the page as read, as joined and as encoded.
func salvageResponseBytes(request *kmsg.Tags) (bytes int64) {
	request.Each(func(tag uint32, _ []byte) {
		if tag == adminwire.SalvageTag {
			bytes = 3 * salvagePageBytes
		}
	})
	return bytes
}

func serveSalvageTag(c *call, request, response *kmsg.Tags, mayChange bool) {
	request.Each(func(tag uint32, body []byte) {
		if tag != adminwire.SalvageTag {
			return
		}
		var (
			q       adminwire.SalvageRequest
			r       adminwire.SalvageResponse
			batches []byte
		)
		err := json.Unmarshal(body, &q)
		if err != nil || q.Op.Changes() != mayChange {
			err = fmt.Errorf("%w: malformed salvage request", errInvalidRequest)
		} else {
			batches, err = c.serveSalvage(q, &r)
		}
		if err != nil {
			r = adminwire.SalvageResponse{ErrorCode: c.failed(err), Error: message(err)}
		} else if len(batches) > 0 {
			response.Set(adminwire.SalvageBatchesTag, batches)
		}
		if encoded, err := json.Marshal(r); err == nil {
			response.Set(tag, encoded)
		}
	})
}

func (c *call) serveSalvage(q adminwire.SalvageRequest, r *adminwire.SalvageResponse) (batches []byte, err error) {
	b, s := c.session.protocol.broker, c.access()
	report, image := b.Repair().Report(), b.Image()
	if q.Op == adminwire.SalvageList {
		r.SalvageListing = report.Listing(b.NodeID(), image).Visible(func(topic string) bool { return s.Allows(meta.OpDescribe, meta.ACLTopic, topic) },
			s.Allows(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName))
		return nil, nil
	}
	entry, found := report.Find(q.ID)
	if !found {
		return nil, salvage.ErrNotFound
	}
	topic, _ := b.TopicByID(entry.TopicID)
	administers := topic == nil || s.Allows(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName) // for an orphan, check requires it
	check := func(op meta.Operation) error {
		if topic == nil || op == meta.OpDelete && administers {
			return s.CheckCluster(meta.OpAlter)
		}
		return s.Check(op, meta.ACLTopic, topic.Name)
	}
	switch q.Op {
	case adminwire.SalvageRead:
		if err = check(meta.OpRead); err == nil {
			batches, err = c.readSalvage(q, &r.Page)
		}
		if err == nil && topic != nil {
			err = cmp.Or(b.Queues().AwaitCopySources(c.session.ctx, topic, entry.Partition, [][]byte{batches}), check(meta.OpRead))
		}
	case adminwire.SalvageCheckReplay:
		if err = cmp.Or(check(meta.OpRead), check(meta.OpWrite)); err == nil {
			r.Target, err = c.replayTarget(topic, q.To)
		}
	case adminwire.SalvageMarkReplayed:
		if err = cmp.Or(check(meta.OpRead), check(meta.OpWrite)); err == nil {
			err = b.Repair().Salvage.Store.MarkReplayed(q.ID, administers || s.Allows(meta.OpDelete, meta.ACLTopic, topic.Name))
		}
	case adminwire.SalvageDrop:
		if err = check(meta.OpDelete); err == nil {
			err = b.Repair().Drop(q.ID)
		}
	default:
		err = fmt.Errorf("%w: unknown salvage operation %.32q", errInvalidRequest, q.Op)
	}
	if err == nil && q.Op.Changes() {
		detail := fmt.Sprintf("%s salvage entry %s", q.Op, entry.ID)
		if !strings.HasPrefix(entry.ID, adminwire.UnlistedLogPrefix) {
			detail += fmt.Sprintf(" of %s-%d, offsets %d..%d", entry.Topic, entry.Partition, entry.From, entry.To-1)
		}
		s.AuditSalvage(detail)
	}
	return batches, err
}

func (c *call) readSalvage(q adminwire.SalvageRequest, described *adminwire.SalvagePage) ([]byte, error) {
	s := c.access()
	page, err := c.session.protocol.broker.Repair().Salvage.Store.Read(q.ID, q.Offset, s.FetchBytesMax(c.clientID, salvagePageBytes))
	if err != nil {
		return nil, err
	}
	var parts [][]byte
	*described, parts = page.Describe()
	batches := slices.Concat(parts...)
	s.Charge(security.FetchRate, c.clientID, len(batches))
	return batches, nil
}

// replayTarget describes the topic named to, or else the entry's own, which is nil if the metadata lacks it.
func (c *call) replayTarget(original *broker.Topic, to string) (none adminwire.SalvageTarget, err error) {
	topic := original
	if to != "" {
		if err := c.access().Check(meta.OpWrite, meta.ACLTopic, to); err != nil {
			return none, err
		}
		if topic, err = c.session.protocol.broker.Topic([]byte(to)); err != nil {
			return none, fmt.Errorf("%w: %.256q", err, to)
		}
	}
	switch {
	case topic == nil:
		return none, fmt.Errorf("%w: the entry's topic is not in the metadata, so replay needs --to", meta.ErrUnknownTopic)
	case topic.Internal:
		return none, fmt.Errorf("%w: cannot replay into %s", broker.ErrInternalTopic, topic.Name)
	}
	config := &topic.Config
	target := adminwire.SalvageTarget{Topic: topic.Name, TopicID: topic.ID, Partitions: int32(len(topic.Partitions)), BatchBytesMax: int(config.MessageBytesMax),
		Original: original != nil && original.ID == topic.ID, Compacted: config.Compact, AppendTime: config.LogAppendTime}
	if config.Delete && config.RetentionByRecord {
		target.RecordAgeMaxMillis = max(config.RetentionMillis, 0)
	}
	return target, topic.CheckWritable()
}
