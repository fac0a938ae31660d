package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// groupFilter divides the source's groups into followed, excluded and left behind. A nil expression matches nothing.
type groupFilter struct{ pattern, excluded *regexp.Regexp }

func newGroupFilter(pattern, excluded string) (filter groupFilter, err error) {
	if pattern != "" {
		filter.pattern, err = matcher(pattern)
	}
	if excluded != "" && err == nil {
		filter.excluded, err = matcher(excluded)
	}
	return filter, err
}

func (g groupFilter) excludes(id string) bool { return g.excluded != nil && g.excluded.MatchString(id) }

// follows is false for an id that is not UTF-8, which requests between brokers would alter.
func (g groupFilter) follows(id string) bool {
	return g.pattern != nil && g.pattern.MatchString(id) && !g.excludes(id) && utf8.ValidString(id)
}

func (g groupFilter) leaves(id string) bool { return !g.follows(id) && !g.excludes(id) }

// mistakef adds a problem that waiting does not remove.
func (f *findings) mistakef(format string, arguments ...any) {
	f.problemf(format, arguments...)
	f.permanent = true
}

func isDenied(err error) bool {
	return errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed)
}

var globSyntax = strings.NewReplacer(".*", ".*", "*", ".*", "?", ".", ", ", "|", ",", "|", `"`, "", "'", "")

// unmatched returns a sentence if the pattern of a flag matches none of the names, and otherwise "".
func unmatched(flag, pattern string, names []string) string {
	matches := func(pattern string) bool {
		compiled, err := matcher(pattern)
		return err == nil && slices.ContainsFunc(names, compiled.MatchString)
	}
	if pattern == "" || matches(pattern) {
		return ""
	}
	if pattern == AllGroups && len(names) == 0 { // the operator may not have typed it
		return "the source shows no " + flag
	}
	sentence := fmt.Sprintf("--%s '%.100s' matches none of the %d %[1]s that the source shows", flag, pattern, len(names))
	if meant := globSyntax.Replace(pattern); matches(meant) {
		sentence += fmt.Sprintf(" (as a regular expression, write '%.200s')", meant)
	}
	return sentence
}

// examples lists the first few names.
func examples(names []string) string {
	const shown = 10
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

func (c catalog) userTopics() []string {
	names, _ := c.wanted(&meta.Mirror{TopicPattern: ".*"}) // the pattern is valid
	return names
}

// checkCoverage adds a problem for a pattern that matches nothing, and for each group that topics would leave behind.
func (s *source) checkCoverage(ctx context.Context, m *meta.Mirror, filter groupFilter, topics []*meta.Topic, f *findings) {
	c, err := s.describe(ctx, nil)
	if err != nil {
		f.problemf("%v", err)
		return
	}
	if sentence := unmatched("topics", m.TopicPattern, c.userTopics()); sentence != "" {
		f.mistakef("%s; change it with ringlog mirror set", sentence)
	}
	listed, complete := s.listGroups(ctx, filter, f)
	switch sentence := unmatched("groups", m.GroupPattern, slices.Collect(maps.Keys(listed))); {
	case sentence == "" || !complete:
	case m.GroupPattern == AllGroups || m.GroupPattern == ".+": // cannot be mistyped
		f.notef("%s", sentence)
	default:
		f.mistakef("%s; change it with ringlog mirror set, to '' for no groups", sentence)
	}
	s.findLeftBehind(ctx, listed, filter, topics, f)
}

// findLeftBehind adds a problem for each group that has a position in topics and is neither followed nor excluded.
func (s *source) findLeftBehind(ctx context.Context, listed groupList, filter groupFilter, topics []*meta.Topic, f *findings) {
	if len(topics) == 0 {
		return
	}
	unread := func(id string, err error) {
		add := f.problemf
		if isDenied(err) {
			add = f.notef
		}
		add("cannot check whether group %s reads these topics: %v", id, err)
	}
	left := func(kind, id string, names []string) {
		remedy := "add it with ringlog mirror set --groups, or"
		if !utf8.ValidString(id) {
			remedy = "its id is not UTF-8, so"
		}
		slices.Sort(names)
		f.mistakef("%s %s has offsets in %s at the source that are not copied; %s promote with --exclude-groups", kind, id, examples(slices.Compact(names)), remedy)
	}
	consumers, queues := listed.split(filter.leaves)
	wanted := byName(topics)
	offsets := s.readOffsets(ctx, consumers, wanted, false, unread)
	for _, id := range slices.Sorted(maps.Keys(offsets)) {
		var names []string
		for name := range offsets[id] {
			names = append(names, name.topic)
		}
		left("group", id, names)
	}
	for _, id := range queues {
		used, _, err := s.describeQueue(ctx, id, wanted)
		var names []string
		for _, topic := range used {
			names = append(names, topic.Topic)
		}
		if len(names) > 0 {
			left("queue", id, names)
		} else if err != nil {
			unread(id, err)
		}
	}
}

// noteOtherTopics names the source's topics that no mirror has brought here.
func noteOtherTopics(c catalog, image *meta.Image, f *findings) {
	others := slices.DeleteFunc(c.userTopics(), func(name string) bool {
		topic, exists := image.Topic(name)
		return exists && topic.Mirror != nil
	})
	if len(others) > 0 {
		f.notef("the source has topics that are not mirrored: %s", examples(others))
	}
}

// noteACLs names the principals whose ACLs at the source are missing here. Of topic ACLs, only those for topics count.
func (s *source) noteACLs(ctx context.Context, local []meta.ACL, topics []*meta.Topic, f *findings) {
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType, request.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	request.Operation, request.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	response, err := request.RequestWith(ctx, s)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
	case isDenied(err):
		f.notef("the mirror's user lacks Describe on the source cluster, so ACLs were not compared, nor the groups and topics that are hidden from it")
	case err != nil:
		f.notef("cannot read the source's ACLs: %v", err)
	default:
		if principals := missingACLs(response.Resources, local, topics); len(principals) > 0 {
			f.notef("ACLs, users and quotas are not copied, and the source has ACLs that this cluster lacks, for %s", examples(principals))
		}
		if len(response.Resources) > 0 {
			f.notef("topics that the source's ACLs hide from the mirror's user were not compared")
		}
	}
}

func missingACLs(remote []kmsg.DescribeACLsResponseResource, local []meta.ACL, topics []*meta.Topic) []string {
	present, principals := map[meta.ACL]bool{}, map[string]bool{}
	for _, acl := range local {
		present[acl] = true
	}
	for _, r := range remote {
		pattern := meta.ACLPattern{Resource: meta.ACLResource(r.ResourceType), Name: r.ResourceName, Prefixed: r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed}
		if pattern.Resource == meta.ACLTopic && !slices.ContainsFunc(topics, func(t *meta.Topic) bool { return pattern.Matches(t.Name) }) {
			continue
		}
		for _, a := range r.ACLs {
			if !present[meta.ACL{ACLPattern: pattern, Principal: a.Principal, Host: a.Host, Operation: meta.Operation(a.Operation), Deny: a.PermissionType == kmsg.ACLPermissionTypeDeny}] {
				principals[a.Principal] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(principals))
}
