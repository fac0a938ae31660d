package kafka

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/security"
	"ringlog/meta"
)

var errOtherTopicDenied = errors.New("kafka: not attempted because another topic was denied")

func guardFindCoordinator(g guard, q *kmsg.FindCoordinatorRequest, r *kmsg.FindCoordinatorResponse) {
	resource := meta.ACLGroup
	if q.CoordinatorType == coordinatorOfTransaction {
		resource = meta.ACLTransactionalID
	}
	check := func(key string) error { return g.Check(meta.OpDescribe, resource, key) }
	if q.Version >= 4 {
		each(g, &q.CoordinatorKeys, &r.Coordinators, check)
	} else {
		g.whole(&r.ErrorCode, check(q.CoordinatorKey))
	}
}

func guardOffsetFetch(g guard, q *kmsg.OffsetFetchRequest, r *kmsg.OffsetFetchResponse) {
	if q.Version < 8 {
		denial := g.group(meta.OpDescribe, q.Group)
		all := len(q.Topics) == 0
		r.ErrorCode = g.failed(denial)
		eachUnless(denial, g, &q.Topics, &r.Topics, func(t kmsg.OffsetFetchRequestTopic) error { return g.topic(meta.OpDescribe, t.Topic) })
		r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return all && g.hidden(meta.ACLTopic, t.Topic) })
		return
	}
	denied := map[string][]kmsg.OffsetFetchResponseGroupTopic{}
	check := func(t kmsg.OffsetFetchRequestGroupTopic) error {
		return g.topicByEither(meta.OpDescribe, t.Topic, t.TopicID)
	}
	for i := range q.Groups {
		group := &q.Groups[i]
		denied[group.Group] = append(denied[group.Group], withhold[kmsg.OffsetFetchResponseGroupTopic](g, &group.Topics, check)...)
	}
	each(g, &q.Groups, &r.Groups, func(group kmsg.OffsetFetchRequestGroup) error { return g.group(meta.OpDescribe, group.Group) })
	hidden := func(t kmsg.OffsetFetchResponseGroupTopic) bool {
		return t.Topic != "" && g.hidden(meta.ACLTopic, t.Topic)
	}
	for i := range r.Groups {
		if group := &r.Groups[i]; group.ErrorCode == 0 {
			group.Topics = append(slices.DeleteFunc(group.Topics, hidden), denied[group.Group]...)
		}
	}
}

func guardConsumerGroupHeartbeat(g guard, q *kmsg.ConsumerGroupHeartbeatRequest, r *kmsg.ConsumerGroupHeartbeatResponse) {
	if g.whole(&r.ErrorCode, g.CheckSubscription(q.Group, q.SubscribedTopicNames)); r.Assignment == nil {
		return
	}
	// A regular expression may match topics that the member must not learn of.
	r.Assignment.Topics = slices.DeleteFunc(r.Assignment.Topics, func(t kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic) bool {
		topic, ok := g.session.protocol.broker.Image().TopicByID(t.TopicID)
		return ok && g.hidden(meta.ACLTopic, topic.Name)
	})
}

func guardConsumerGroupDescribe(g guard, q *kmsg.ConsumerGroupDescribeRequest, r *kmsg.ConsumerGroupDescribeResponse) {
	each(g, &q.Groups, &r.Groups, g.describeGroup)
	hidden := func(t kmsg.AssignmentTopicPartition) bool { return g.hidesTopic(t.Topic) }
	for i := range r.Groups {
		group := &r.Groups[i]
		g.restrict(&group.AuthorizedOperations, meta.ACLGroup, group.Group)
		if slices.ContainsFunc(group.Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
			return g.hidesTopic(m.SubscribedTopics...) ||
				slices.ContainsFunc(m.Assignment.TopicPartitions, hidden) || slices.ContainsFunc(m.TargetAssignment.TopicPartitions, hidden)
		}) {
			group.Members, group.ErrorCode = nil, g.failed(security.ErrTopicDenied)
		}
	}
}

func guardAddPartitionsToTxn(g guard, q *kmsg.AddPartitionsToTxnRequest, r *kmsg.AddPartitionsToTxnResponse) {
	if q.Version >= 4 { // between brokers
		g.whole(&r.ErrorCode, g.CheckCluster(meta.OpClusterAction))
		return
	}
	var denied []kmsg.AddPartitionsToTxnResponseTopic
	denial := g.transaction(q.TransactionalID)
	if denial == nil {
		denied = withhold[kmsg.AddPartitionsToTxnResponseTopic](g, &q.Topics, func(t kmsg.AddPartitionsToTxnRequestTopic) error {
			return g.topic(meta.OpWrite, t.Topic)
		})
	}
	if len(denied) > 0 {
		denial = errOtherTopicDenied
	}
	eachUnless(denial, g, &q.Topics, &r.Topics, nil)
	r.Topics = append(r.Topics, denied...)
}

func guardDescribeTransactions(g guard, q *kmsg.DescribeTransactionsRequest, r *kmsg.DescribeTransactionsResponse) {
	each(g, &q.TransactionalIDs, &r.TransactionStates, func(id string) error { return g.Check(meta.OpDescribe, meta.ACLTransactionalID, id) })
	for i := range r.TransactionStates {
		state := &r.TransactionStates[i]
		state.Topics = slices.DeleteFunc(state.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
			return g.hidden(meta.ACLTopic, t.Topic)
		})
	}
}
