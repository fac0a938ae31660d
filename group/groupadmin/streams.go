package groupadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/streams"
)

// Thread has the process and the task ids of a member of a streams group. Standby includes warm-up tasks.
type Thread struct {
	Process string   `json:"process"`
	Active  []string `json:"active_tasks"`
	Standby []string `json:"standby_tasks"`
}

var errNotDescribed = errors.New("the coordinator's response lacks the group")

// describeStreams fills in the streams groups of one coordinator, because kgo does not route this request.
func describeStreams(ctx context.Context, client *kgo.Client, coordinator int32, ids []string, all map[string]*Membership) {
	response, err := client.Broker(int(coordinator)).RetriableRequest(ctx, &kmsg.StreamsGroupDescribeRequest{Groups: ids})
	for _, id := range ids {
		all[id].Err = cmp.Or(err, errNotDescribed)
	}
	if err != nil {
		return
	}
	for _, g := range response.(*kmsg.StreamsGroupDescribeResponse).Groups {
		m := all[g.Group]
		if m == nil {
			continue
		}
		m.State, m.Protocol, m.Epoch, m.Err = g.State, *cmp.Or(g.AssignorName, new("")), &g.Epoch, kerr.ErrorForCode(g.ErrorCode)
		topology := topologyOf(g.Topology)
		if slices.ContainsFunc(topology.Subtopologies, func(s streams.Subtopology) bool { return len(s.StateChangelogTopics) > 0 }) {
			m.StatefulTopics = topology.Topics()
		}
		if m.Err == nil && len(g.Members) > 0 {
			m.Err = m.addThreads(ctx, kadm.NewClient(client), g.Members, topology)
		}
	}
}

func (m *Membership) addThreads(ctx context.Context, admin *kadm.Client, members []kmsg.StreamsGroupDescribeResponseGroupMember, topology streams.Topology) error {
	names, subscribed := topology.Topics(), topology.Inputs()
	topics, err := admin.ListTopics(ctx, names...)
	if err != nil {
		return err
	}
	if m.State == "NotReady" {
		m.NotReady = "partition counts do not fit the topology"
		if missing := slices.DeleteFunc(names, topics.Has); len(missing) > 0 {
			m.NotReady = "missing topics: " + strings.Join(missing, ", ")
		}
	}
	inputs := map[string][]string{}
	for _, s := range topology.Subtopologies {
		inputs[s.ID] = s.Inputs()
	}
	for _, member := range members {
		active, assigned := tasksOf(member.Assignment.ActiveTasks), kadm.TopicsSet{}
		for _, task := range active {
			for _, topic := range inputs[task.Subtopology] {
				if int(task.Partition) < len(topics[topic].Partitions) { // inputs may differ in size
					assigned.Add(topic, task.Partition)
				}
			}
		}
		standby := tasksOf(slices.Concat(member.Assignment.StandbyTasks, member.Assignment.WarmupTasks))
		thread := &Thread{member.ProcessID, active.Strings(), standby.Strings()}
		m.add(Member{Member: member.MemberID, Client: member.ClientID, Host: member.ClientHost, Streams: thread}, member.InstanceID, subscribed, assigned)
	}
	return nil
}

// topologyOf keeps only the names of input and changelog topics.
func topologyOf(described *kmsg.StreamsGroupDescribeResponseGroupTopology) (t streams.Topology) {
	if described == nil {
		return t
	}
	named := func(topics []kmsg.TopicInfo) (infos []streams.TopicInfo) {
		for _, topic := range topics {
			infos = append(infos, streams.TopicInfo{Name: topic.Topic})
		}
		return infos
	}
	for _, s := range described.Subtopologies {
		t.Subtopologies = append(t.Subtopologies, streams.Subtopology{ID: s.SubtopologyID, SourceTopics: s.SourceTopics,
			RepartitionSourceTopics: named(s.RepartitionSourceTopics), StateChangelogTopics: named(s.StateChangelogTopics)})
	}
	return t
}

func tasksOf(lists []kmsg.TaskIDs) streams.Tasks {
	var tasks []streams.Task
	for _, list := range lists {
		for _, partition := range list.Partitions {
			tasks = append(tasks, streams.Task{Subtopology: list.SubtopologyID, Partition: partition})
		}
	}
	return streams.NewTasks(tasks...)
}
