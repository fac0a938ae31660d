package unlisted

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/frontend/security"
	"ringlog/meta"
)

// AdoptedConfigs keep the cluster's defaults from deleting or compacting adopted records.
// They also make brokers look for the sources of dead letters.
func AdoptedConfigs(image *meta.Image, former string) map[string]string {
	configs := map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete"}
	if mayHaveLetters(image, former) {
		configs["errors.deadletterqueue.group.enable"] = "true"
	}
	return configs
}

func mayHaveLetters(image *meta.Image, former string) bool {
	return strings.HasPrefix(former, "dlq.") || len(image.CopySources(former)) > 0
}

// Plan chooses one log for each partition of the topic to adopt. The others stay unlisted: a log does not name the id of
// its topic, so they may be those of an earlier topic with the same name.
func Plan(image *meta.Image, all []Log, r Request) (plan Response, err error) {
	plan.Topic = cmp.Or(r.As, r.Topic)
	candidates := slices.DeleteFunc(slices.Clone(all), func(l Log) bool { return cmp.Or(l.Topic, l.ID) != r.Topic })
	if len(candidates) == 0 {
		return plan, fmt.Errorf("no broker has an unlisted log of topic %q", r.Topic)
	}
	if _, taken := image.Topic(plan.Topic); taken || meta.InternalTopicName(plan.Topic) {
		return plan, fmt.Errorf("the topic name %s is taken; choose another with --as", plan.Topic)
	}
	switch first := candidates[0]; {
	case first.Topic == "" && first.Bytes == 0: // the new topic would be offline
		err = fmt.Errorf("log %s has neither a manifest nor a readable record, as after an interrupted creation; if it has no files to keep, drop it: %s", first.ID, first.Error)
	case first.Topic == "":
		err = checkNameless(image.Access(), r)
	default:
		for _, origin := range append([]string{r.Topic}, image.CopySources(r.Topic)...) {
			err = cmp.Or(err, checkAccess(image.Access(), origin, plan.Topic))
		}
	}
	if err != nil {
		return plan, err
	}
	if _, guarded := readRules(image.Access(), plan.Topic); !guarded && r.Authorizing && security.LostACLs(image.Access()) {
		return plan, fmt.Errorf("the ACLs of %s were lost with the metadata, and %s has none, which may open it to everyone; add an ACL for it first, "+
			"or delete that of user %s once the ACLs are complete", r.Topic, plan.Topic, security.KeptLogsUser)
	}
	chosen := map[int32]Log{}
	for _, l := range candidates {
		if best, ok := chosen[l.Partition]; !ok || compareCompleteness(l, best) > 0 {
			chosen[l.Partition] = l
		}
	}
	named := map[int32]bool{}
	for _, id := range r.IDs {
		at := slices.IndexFunc(candidates, func(l Log) bool { return l.ID == id })
		if at < 0 || named[candidates[at].Partition] {
			return plan, fmt.Errorf("log %s is not an unlisted log of topic %s, or is the second one named for its partition", id, r.Topic)
		}
		chosen[candidates[at].Partition], named[candidates[at].Partition] = candidates[at], true
	}
	last := slices.Max(slices.Collect(maps.Keys(chosen)))
	if err := meta.CheckPartitionTotal(int(last) + 1); err != nil {
		return plan, err
	}
	for partition := range last + 1 {
		if l, ok := chosen[partition]; l.OutdatedOn != "" {
			return plan, fmt.Errorf("log %s of partition %d may be outdated: another disk of broker %d, which is missing or was given up, may have a newer copy. "+
				"Start the broker with that disk, or give the disk up, run `ringlog disk accept %s` on the broker's host and restart it, which loses the newer records",
				l.ID, partition, l.Broker, l.OutdatedOn)
		} else if ok && image.Cordoned(l.Broker) {
			return plan, fmt.Errorf("log %s of partition %d is on broker %d, which is cordoned and takes no new replicas. "+
				"Run `ringlog cluster decommission %d --cancel`, adopt the logs, and then decommission it again", l.ID, partition, l.Broker, l.Broker)
		} else if ok {
			plan.Logs = append(plan.Logs, l)
		} else {
			plan.EmptyPartitions = append(plan.EmptyPartitions, partition)
		}
	}
	plan.Remaining = slices.DeleteFunc(candidates, func(l Log) bool { return l == chosen[l.Partition] })
	plan.Warnings = warnings(image, r.Topic, r.Authorizing, plan)
	return plan, nil
}

func warnings(image *meta.Image, former string, authorizing bool, plan Response) (found []string) {
	partial := slices.Clone(plan.EmptyPartitions)
	for _, l := range plan.Logs {
		if l.StartOffset > 0 {
			partial = append(partial, l.Partition)
		}
	}
	if slices.Sort(partial); len(partial) > 0 {
		found = append(found, fmt.Sprintf("Partitions %v lack their first offsets. If %s was tiered, those records are not adopted, and stay in the remote store. "+
			"To read them, follow ringlog cluster status, and run ringlog tier export before any tier release.", partial, former))
	}
	if authorizing && mayHaveLetters(image, former) {
		found = append(found, fmt.Sprintf("Dead letters can have copies of other topics' records. Until the brokers have read %s and recorded those topics, only its own ACLs apply.", plan.Topic))
	}
	if former == meta.OffsetsTopic {
		found = append(found, "Groups do not use the adopted offsets. On a broker's host, ringlog dump "+meta.OffsetsTopic+" --records decodes them; set them with ringlog group reset.")
	}
	if _, guarded := readRules(image.Access(), plan.Topic); !guarded && (authorizing || security.HasOwnACLs(image.Access())) {
		found = append(found, fmt.Sprintf("No ACL applies to %s. ACLs that were lost with the topic are not restored, so allow.everyone.if.no.acl.found decides who may read it.", plan.Topic))
	}
	return found
}

// compareCompleteness ranks replicas as an election does, after preferring those that have records and can be read.
func compareCompleteness(a, b Log) int {
	rank := map[bool]int{true: 1}
	return cmp.Or(rank[a.EndOffset > a.StartOffset]-rank[b.EndOffset > b.StartOffset], rank[a.Error == ""]-rank[b.Error == ""],
		cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.EndOffset, b.EndOffset), cmp.Compare(b.StartOffset, a.StartOffset),
		rank[a.OutdatedOn == ""]-rank[b.OutdatedOn == ""])
}

// readRule is an ACL on reading, without its resource.
type readRule struct {
	principal, host string
	deny            bool
}

// readRules returns who may and may not read a topic, in a fixed order, and whether any ACL applies to it.
func readRules(access *meta.Access, topic string) (rules []readRule, guarded bool) {
	access.VisitACLs(meta.ACLTopic, topic, func(acls []meta.ACL) {
		for _, a := range acls {
			if guarded = true; a.Operation == meta.OpRead || a.Operation == meta.OpAll {
				rules = append(rules, readRule{a.Principal, a.Host, a.Deny})
			}
		}
	})
	return rules, guarded
}

// checkNameless is for a log whose former topic, and so whose readers, are unknown.
func checkNameless(access *meta.Access, r Request) error {
	if r.As == "" {
		return fmt.Errorf("log %s does not name its topic; choose a name with --as", r.Topic)
	}
	if _, guarded := readRules(access, r.As); !guarded && (r.Authorizing || security.HasOwnACLs(access)) {
		return fmt.Errorf("log %s does not name its topic, and %s has no ACL, which may open it to everyone; add an ACL for it first", r.Topic, r.As)
	}
	return nil
}

// checkAccess rejects a new name under which somebody could read records that the ACLs of the former name deny them.
func checkAccess(access *meta.Access, former, name string) error {
	before, wasGuarded := readRules(access, former)
	after, guarded := readRules(access, name)
	for _, r := range before {
		if r.deny && !slices.Contains(after, r) {
			return fmt.Errorf("%s is denied reading %s but not %s; add that Deny ACL first, or choose another name", r.principal, former, name)
		}
	}
	for _, r := range after {
		if !r.deny && !slices.Contains(before, r) {
			return fmt.Errorf("%s may read %s but has no such ACL for %s; add that ACL first, or choose another name", r.principal, name, former)
		}
	}
	if wasGuarded && !guarded { // allow.everyone.if.no.acl.found may differ between brokers
		return fmt.Errorf("%s has ACLs and %s has none, which may open it to everyone; add an ACL for %[2]s first", former, name)
	}
	return nil
}
