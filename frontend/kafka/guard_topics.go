package kafka

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/security"
	"ringlog/frontend/topicadmin"
	"ringlog/meta"
)

func guardMetadata(g guard, q *kmsg.MetadataRequest, r *kmsg.MetadataResponse) {
	denied := withhold[kmsg.MetadataResponseTopic](g, &q.Topics, func(t kmsg.MetadataRequestTopic) error {
		return g.topicByEither(meta.OpDescribe, orEmpty(t.Topic), t.TopicID)
	})
	if g.serve(); len(q.Topics) == 0 && len(denied) > 0 { // version 0 takes the emptied list for all topics
		r.Topics = nil
	}
	r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == 0 && g.hidden(meta.ACLTopic, *t.Topic) })
	for i := range r.Topics {
		g.restrict(&r.Topics[i].AuthorizedOperations, meta.ACLTopic, orEmpty(r.Topics[i].Topic))
	}
	g.restrict(&r.AuthorizedOperations, meta.ACLCluster, meta.ClusterResourceName)
	r.Topics = append(r.Topics, denied...)
}

// guardDescribeTopicPartitions leaves filtering a full listing to the handler, whose cursor must not name a hidden topic.
func guardDescribeTopicPartitions(g guard, q *kmsg.DescribeTopicPartitionsRequest, r *kmsg.DescribeTopicPartitionsResponse) {
	each(g, &q.Topics, &r.Topics, func(t kmsg.DescribeTopicPartitionsRequestTopic) error { return g.topic(meta.OpDescribe, t.Topic) })
	for i := range r.Topics {
		g.restrict(&r.Topics[i].AuthorizedOperations, meta.ACLTopic, orEmpty(r.Topics[i].Topic))
	}
}

// mutations returns the client for a change of topics. Versions before strictFrom are only muted (KIP-599).
func (c *call) mutations(strictFrom int16) topicadmin.Client {
	p, throttling := c.session.protocol, topicadmin.RejectAndMute
	if c.version < strictFrom {
		throttling = topicadmin.Mute
	}
	return topicadmin.Client{Broker: p.broker, Security: c.access(), ID: c.clientID, Throttling: throttling, AutoCreation: p.autoCreateTopics, Deletion: p.deleteTopics}
}

// wellFormed converts the topics of a request. One that is malformed or repeated is rejected once, with the denial if
// the client may not apply op to it.
func wellFormed[E, S any](client topicadmin.Client, op meta.Operation, entries []E, nameOf func(*E) string, convert func(*E) (S, error), reject func(string, error)) (specs []S) {
	repeated := map[*E]bool{}
	for _, entry := range merged(entries, nameOf, func(first, _ *E) { repeated[first] = true }) {
		spec, err := convert(entry)
		if repeated[entry] {
			err = errDuplicateTopic
		}
		if err == nil {
			specs = append(specs, spec)
			continue
		}
		_, denial := client.Admit(op, nameOf(entry))
		reject(nameOf(entry), cmp.Or(denial, err))
	}
	return specs
}

var errDuplicateTopic = fmt.Errorf("%w: duplicate topic name", errInvalidRequest)

// guardCreateTopics hides configurations. Package mutation authorizes the creation.
func guardCreateTopics(g guard, _ *kmsg.CreateTopicsRequest, r *kmsg.CreateTopicsResponse) {
	g.serve()
	for i := range r.Topics {
		if t := &r.Topics[i]; !g.Allows(meta.OpDescribeConfigs, meta.ACLTopic, t.Topic) {
			t.Configs, t.ConfigErrorCode = nil, code(security.ErrTopicDenied)
		}
	}
}
