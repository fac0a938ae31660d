package kafka

// Audit entries name a request's operation and targets. Ringlog's own commands travel as tagged fields of Kafka
// requests, and are named after the command. Only the fields listed here are logged, so no secret is.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/security"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

const wholeCluster = meta.ClusterResourceName

// access returns the session that authorizes the call.
func (c *call) access() *security.Session { return cmp.Or(c.audited, c.session.security) }

// auditedRequest builds the description of one request.
type auditedRequest struct{ security.Request }

// describeRequest leaves out what other parts of the audit log name: the resource, and stored users, ACLs and quotas.
func describeRequest(body kmsg.Request) *security.Request {
	r := auditedRequest{security.Request{Operation: kmsg.NameForKey(body.Key())}}
	switch q := body.(type) {
	case *kmsg.UpdateFeaturesRequest:
		for _, update := range q.FeatureUpdates {
			r.Add(wholeCluster, fmt.Sprintf("%s=%d", update.Feature, update.MaxVersionLevel))
		}
		r.addCommands(q.Key(), &q.UnknownTags, len(q.FeatureUpdates) > 0)
		r.markDryRun(q.ValidateOnly)
	case *kmsg.DeleteRecordsRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				r.Add(t.Topic, fmt.Sprintf("%s-%d before offset %d", clip(t.Topic), p.Partition, p.Offset))
			}
		}
		r.addCommands(q.Key(), &q.UnknownTags, len(q.Topics) > 0)
	case *kmsg.DescribeProducersRequest:
		r.addCommands(q.Key(), &q.UnknownTags, len(q.Topics) > 0)
	case *kmsg.ElectLeadersRequest:
		if q.ElectionType != 0 {
			r.Operation += " (unclean)"
		}
		if q.Topics == nil {
			r.Add(wholeCluster, "all partitions")
		}
		for _, t := range q.Topics {
			r.addPartitions(t.Topic, t.Partitions, "")
		}
	case *kmsg.AlterPartitionAssignmentsRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				change := fmt.Sprint(" to brokers ", p.Replicas)
				if p.Replicas == nil {
					change = " cancelled"
				}
				r.addPartitions(t.Topic, []int32{p.Partition}, change)
			}
		}
	case *kmsg.AlterReplicaLogDirsRequest:
		for _, dir := range q.Dirs {
			for _, t := range dir.Topics {
				r.addPartitions(t.Topic, t.Partitions, " to "+clip(dir.Dir))
			}
		}
	case *kmsg.WriteTxnMarkersRequest:
		for _, marker := range q.Markers {
			for _, t := range marker.Topics {
				r.addPartitions(t.Topic, t.Partitions, fmt.Sprint(" producer ", marker.ProducerID))
			}
		}
	case *kmsg.UnregisterBrokerRequest:
		r.Add(wholeCluster, fmt.Sprint("node ", q.BrokerID))
	case *kmsg.UnregisterControllerRequest:
		r.Add(wholeCluster, fmt.Sprint("node ", q.ControllerID))
	case *kmsg.AddRaftVoterRequest:
		r.Add(wholeCluster, fmt.Sprint("node ", q.VoterID))
	case *kmsg.RemoveRaftVoterRequest:
		r.Add(wholeCluster, fmt.Sprint("node ", q.VoterID))
	case *kmsg.CreateTopicsRequest:
		r.markDryRun(q.ValidateOnly)
	case *kmsg.CreatePartitionsRequest:
		for _, t := range q.Topics {
			r.Add(t.Topic, fmt.Sprint(t.Count, " partitions"))
		}
		r.markDryRun(q.ValidateOnly)
	case *kmsg.AlterClientQuotasRequest:
		r.markDryRun(q.ValidateOnly)
	case *kmsg.AlterConfigsRequest:
		for _, resource := range q.Resources {
			for _, c := range resource.Configs {
				r.addSetting(resource.ResourceType, resource.ResourceName, kmsg.IncrementalAlterConfigOpSet, c.Name, c.Value)
			}
		}
		r.markDryRun(q.ValidateOnly)
	case *kmsg.IncrementalAlterConfigsRequest:
		for _, resource := range q.Resources {
			for _, c := range resource.Configs {
				r.addSetting(resource.ResourceType, resource.ResourceName, c.Op, c.Name, c.Value)
			}
		}
		r.markDryRun(q.ValidateOnly)
	case *kmsg.OffsetDeleteRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				r.Add(q.Group, fmt.Sprintf("%s-%d", clip(t.Topic), p.Partition))
			}
		}
	case *kmsg.DeleteShareGroupOffsetsRequest:
		for _, t := range q.Topics {
			r.Add(q.GroupID, t.Topic)
		}
	}
	return &r.Request
}

const dryRunSuffix = " (dry run)"

func (r *auditedRequest) markDryRun(dryRun bool) {
	if dryRun {
		r.Operation += dryRunSuffix
	}
}

func (r *auditedRequest) addPartitions(topic string, partitions []int32, change string) {
	for _, partition := range partitions {
		r.Add(wholeCluster, fmt.Sprintf("%s-%d%s", clip(topic), partition, change))
	}
}

// addSetting omits the value of a broker's setting, which can be a password.
func (r *auditedRequest) addSetting(kind kmsg.ConfigResourceType, resource string, op kmsg.IncrementalAlterConfigOp, name string, value *string) {
	change := strings.ToLower(op.String()) + " " + clip(name)
	if _, hasOwnACLs := configResources[kind]; !hasOwnACLs {
		r.Add(wholeCluster, fmt.Sprintf("%s of %s %s", change, strings.ToLower(kind.String()), cmp.Or(clip(resource), "defaults")))
	} else if value == nil {
		r.Add(resource, change)
	} else {
		r.Add(resource, change+"="+clip(*value))
	}
}

// taggedCommand has the fields of all commands that identify an operation or a target.
type taggedCommand struct {
	Op, Name, Select, Topic, As, ID, To string
	TopicPattern                        string `json:"topic_pattern"`
	IDs, Source                         []string
	Partition                           int32
	DryRun                              bool `json:"dry_run"`
	Loss                                struct{ Topics, Accept []string }
}

// addCommands names the request after its commands, and also after its API if it has Kafka's own content.
func (r *auditedRequest) addCommands(key int16, tags *kmsg.Tags, hasOwnContent bool) {
	var names []string
	if hasOwnContent {
		names = append(names, r.Operation)
	}
	tags.Each(func(tag uint32, body []byte) {
		if family := adminwire.AuditName(kmsg.NameForKey(key), tag); family != "" {
			var command taggedCommand
			_ = json.Unmarshal(body, &command) // the handler rejects a malformed command
			names = append(names, command.name(tag, family))
			r.addCommandTargets(tag, &command)
		}
	})
	r.Operation = cmp.Or(strings.Join(names, ", "), r.Operation)
}

// name calls a command a dry run only if its handler treats it as one.
func (c *taggedCommand) name(tag uint32, family string) string {
	name, dryRun := family+" "+clip(c.Op), false
	switch {
	case tag == adminwire.UnlistedLogsTag && c.Op == "accept-loss":
		name, dryRun = "cluster accept-loss", len(c.Loss.Accept) == 0
	case tag == adminwire.UnlistedLogsTag && c.Op == "adopt":
		dryRun = c.DryRun
	case tag == adminwire.GapTag:
		name, dryRun = family, c.DryRun
	case tag == adminwire.ResumeExpiryTag:
		name = family
	}
	if dryRun {
		name += dryRunSuffix
	}
	return name
}

func (r *auditedRequest) addCommandTargets(tag uint32, c *taggedCommand) {
	if tag == adminwire.GapTag {
		r.Add(c.Topic, fmt.Sprintf("%s-%d", clip(c.Topic), c.Partition))
		return
	}
	add := func(kind string, values ...string) {
		for _, value := range values {
			if value != "" {
				r.Add(wholeCluster, kind+" "+value)
			}
		}
	}
	add("mirror", c.Name)
	add("source", c.Source...)
	add("topics matching", c.Select, c.TopicPattern)
	add("topic", append(c.Loss.Topics, c.Topic)...)
	add("to topic", c.As, c.To)
	add("entry", c.ID)
	add("log", append(c.IDs, c.Loss.Accept...)...)
}
