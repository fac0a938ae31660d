package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group"
	"ringlog/meta"
)

// queueSettings decide which jobs are delivered, and when. Those for dead letters are left to the operator, because
// they move records between topics and so need authorization in this cluster.
var queueSettings = []*meta.ConfigKey{
	meta.ShareOffsetReset, meta.ShareIsolation, meta.ShareDeliveryLimit, meta.ShareLockDuration, meta.ShareRecordLocks, meta.ShareRenew,
	meta.ShareBackoffMax, meta.ShareBackoff, meta.ShareDelay, meta.ShareOrdering,
}

// configuredGroups lists the groups that have settings. They include queues whose first worker has not started yet.
func (s *source) configuredGroups(ctx context.Context) (ids []string, err error) {
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}
	if supported, err := s.supports(ctx, request, 1); !supported {
		return nil, err
	}
	response, err := request.RequestWith(ctx, s)
	if err != nil {
		return nil, unreachable(err)
	}
	for _, resource := range response.ConfigResources {
		ids = append(ids, resource.Name)
	}
	return ids, kerr.ErrorForCode(response.ErrorCode)
}

func (s *source) supports(ctx context.Context, request kmsg.Request, version int16) (bool, error) {
	query := kmsg.NewPtrApiVersionsRequest()
	query.ClientSoftwareName, query.ClientSoftwareVersion = "ringlog-mirror", "1"
	response, err := query.RequestWith(ctx, s)
	if err != nil {
		return false, unreachable(err)
	}
	return slices.ContainsFunc(response.ApiKeys, func(api kmsg.ApiVersionsResponseApiKey) bool {
		return api.ApiKey == request.Key() && api.MaxVersion >= version
	}), kerr.ErrorForCode(response.ErrorCode)
}

// followGroupSettings names the settings of followed groups that differ here. With apply it first copies what it may.
func (s *Service) followGroupSettings(ctx context.Context, src *source, filter groupFilter, queues map[string]queueProgress, apply bool, f *findings) {
	if filter.pattern == nil {
		return
	}
	ids, err := src.configuredGroups(ctx)
	if err != nil {
		f.notef("cannot list the groups that have settings, which needs DescribeConfigs on the source cluster: %v", err)
	}
	ids = slices.AppendSeq(slices.DeleteFunc(ids, func(id string) bool { return !filter.follows(id) }), maps.Keys(queues))
	slices.Sort(ids)
	for chunk := range slices.Chunk(slices.Compact(ids), groupsPerRequest) {
		request := kmsg.NewPtrDescribeConfigsRequest()
		for _, id := range chunk {
			request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: id})
		}
		response, err := request.RequestWith(ctx, src)
		if err != nil {
			f.notef("cannot read the settings of groups: %v", unreachable(err))
			return
		}
		for _, r := range response.Resources {
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
				f.notef("cannot read the settings of group %s: %v", r.ResourceName, err)
				continue
			}
			different := differentSettings(r.Configs, s.broker.Defaults(), s.broker.Image().GroupConfigs(r.ResourceName), queues[r.ResourceName] != nil)
			if apply {
				s.copyQueueSettings(ctx, r.ResourceName, different, f)
			}
			noteSettings(r.ResourceName, different, f)
		}
	}
	f.settingsRead = true
}

// differentSettings returns the source's values that do not hold here. Broker defaults count only for queueSettings.
func differentSettings(described []kmsg.DescribeConfigsResponseResourceConfig, defaults *meta.Defaults, local map[string]string, isQueue bool) map[string]string {
	different := map[string]string{}
	for _, config := range described {
		key, known := meta.GroupConfigKey(config.Name)
		counts := config.Source == kmsg.ConfigSourceGroupConfig || isQueue && slices.Contains(queueSettings, key)
		if counts && config.Value != nil && (!known || defaults.DescribeGroup(local, key).Value != *config.Value) {
			different[config.Name] = *config.Value
		}
	}
	return different
}

// copyQueueSettings removes from different what it has stored. It replaces no value, and changes no queue that is in use here.
func (s *Service) copyQueueSettings(ctx context.Context, id string, different map[string]string, f *findings) {
	for _, key := range queueSettings {
		value, differs := different[key.Name]
		if _, set := s.broker.Image().GroupConfigs(id)[key.Name]; set || !differs {
			continue
		}
		queue, err := s.sendQueue(ctx, group.MirrorShare{GroupID: id})
		if queue.InUse {
			return
		}
		var rejected []error
		if err == nil {
			alteration := meta.ConfigAlteration{Scope: meta.ConfigOfGroup, Group: id, Changes: []meta.ConfigChange{{Name: key.Name, Value: value}}}
			rejected, err = s.broker.AlterConfigs(ctx, []meta.ConfigAlteration{alteration}, false)
		}
		if err != nil {
			f.problemf("cannot store the settings of queue %s: %v", id, err)
			return
		}
		if cmp.Or(rejected...) == nil {
			delete(different, key.Name)
		}
	}
}

func noteSettings(id string, different map[string]string, f *findings) {
	var settings []string
	for _, name := range slices.Sorted(maps.Keys(different)) {
		settings = append(settings, name+"="+different[name])
	}
	if topic := different[meta.ShareDeadLetterTopic.Name]; topic != "" {
		f.notef("queue %s does not write its dead jobs to %s here; set that up before its workers start", id, topic)
		f.letterNotes = append(f.letterNotes, f.notes[len(f.notes)-1])
	}
	if len(settings) > 0 {
		f.notef("group %s has other settings at the source, which ringlog config set group can add here: %s", id, strings.Join(settings, " "))
	}
}
