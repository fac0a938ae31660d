// Package metadiff lists what two histories of a cluster's metadata disagree on, for an operator who must give up one of
// them. It leaves out what a cluster derives again by itself, such as leaders and epochs. It is pure.
//
// This package is implementation, and can change in any release.
package metadiff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ringlog/meta"
)

// Kind is a class of metadata. The texts appear in JSON.
type Kind string

// The kinds.
const (
	ACL       Kind = "acl"
	DenyACL   Kind = "deny-acl"
	Level     Kind = "feature-level"
	Mirror    Kind = "mirror"
	Quota     Kind = "quota"
	RemoteLog Kind = "remote-log"
	Replicas  Kind = "replicas"
	Setting   Kind = "setting"
	Token     Kind = "delegation-token"
	Topic     Kind = "topic"
	User      Kind = "user"
)

// Difference is one item with its state on each side. An empty state means that the side lacks the item.
type Difference struct {
	Kind   Kind   `json:"kind"`
	Name   string `json:"name"`
	Node   string `json:"node"`
	Quorum string `json:"quorum"`
}

// MayBeLoss reports whether taking the quorum's side could lose a topic or undo a user's change, if it is unknown which
// side is newer. The other differences arise all the time in a cluster that is merely ahead.
func (d Difference) MayBeLoss() bool {
	return d.Kind != Replicas && d.Kind != RemoteLog && (d.Kind != Topic || d.Node != "")
}

type item struct {
	kind Kind
	name string
}

// state is compared as a whole. Only text is shown.
type state struct {
	text   string
	hidden string
}

type items map[item]state

// Compare returns the differences by kind and name. It reveals no credentials.
func Compare(node, quorum *meta.Image) (differences []Difference) {
	ours, theirs := describe(node, quorum), describe(quorum, node)
	all := maps.Clone(theirs)
	maps.Copy(all, ours)
	for key := range all { // in any order: the result is sorted
		a, b := ours[key], theirs[key]
		if a == b || key.kind == Level && !quorum.LacksFeaturesOf(node) {
			continue
		}
		if a.text == b.text {
			b.text += ", but a different one"
		}
		differences = append(differences, Difference{key.kind, key.name, a.text, b.text})
	}
	slices.SortFunc(differences, func(a, b Difference) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
	return differences
}

// Summarize counts the differences by kind, without names.
func Summarize(differences []Difference) string {
	counts := map[Kind]int{}
	for _, d := range differences {
		counts[d.Kind]++
	}
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s: %d", kind, counts[kind]))
	}
	return strings.Join(parts, ", ")
}

// describe lists the items of image. It omits the details of topics and partitions that other lacks.
func describe(image, other *meta.Image) items {
	found := items{{Level, "cluster"}: {text: fmt.Sprint(image.Level())}}
	for topic := range image.Topics() {
		found[item{Topic, topic.Name}] = state{text: fmt.Sprintf("%d partition(s), id %s", len(topic.Partitions), topic.ID)}
		if counterpart, shared := other.TopicByID(topic.ID); shared {
			found.addTopic(image, topic, min(len(topic.Partitions), len(counterpart.Partitions)))
		}
	}
	for _, configs := range image.BrokersWithConfigs() {
		owner := fmt.Sprint("broker ", configs.ID)
		if configs.ID == meta.EveryBroker {
			owner = "all brokers"
		}
		found.addSettings(owner, configs.Configs)
	}
	for _, configs := range image.GroupsWithConfigs() {
		found.addSettings("group "+configs.Group, configs.Configs)
	}
	for _, s := range image.MetricsSubscriptions() {
		found.addSettings("client-metrics "+s.Name, s.Configs)
	}
	for _, m := range image.Mirrors() {
		found[item{Mirror, m.Name}] = state{
			text:   fmt.Sprintf("copies %q from %s, paused: %t, promoted: %t", m.TopicPattern, strings.Join(m.Source, ","), m.Paused, m.Stopped),
			hidden: fmt.Sprintf("%#v", *m),
		}
	}
	found.addAccess(image.Access())
	return found
}

func (found items) addSettings(owner string, configs map[string]string) {
	for name, value := range configs {
		found[item{Setting, name + " of " + owner}] = state{text: cmp.Or(value, `""`)}
	}
}

var mirrorPhases = map[meta.MirrorPhase]string{meta.MirrorCopying: "read-only copy", meta.MirrorStopping: "being promoted", meta.MirrorPromoted: "promoted"}

func (found items) addTopic(image *meta.Image, topic *meta.Topic, partitions int) {
	found.addSettings("topic "+topic.Name, topic.Configs)
	for _, source := range image.RecordedCopySources(topic.Name) {
		found[item{DenyACL, fmt.Sprintf("Read on Topic %q, which has copies from %q, for those who may not read that", topic.Name, source)}] = state{text: "denied"}
	}
	if m := topic.Mirror; m != nil {
		found[item{Mirror, "topic " + topic.Name}] = state{text: fmt.Sprintf("%s, paused: %t", mirrorPhases[m.Phase], m.Paused)}
	}
	for _, p := range topic.Partitions[:partitions] {
		name, logs := fmt.Sprintf("%s-%d", topic.Name, p.ID), []string{}
		for _, broker := range p.Replicas {
			log, _ := p.Log(broker)
			logs = append(logs, fmt.Sprintf("broker %d (log %.8s)", broker, log.ID))
		}
		found[item{Replicas, name}] = state{text: strings.Join(logs, ", ")}
		if remote := image.RemoteLog(topic.ID, p.ID); remote.Version > 0 || remote.Start > 0 {
			found[item{RemoteLog, name}] = state{fmt.Sprintf("version %d, offsets [%d, %d)", remote.Version, remote.Start, remote.End), fmt.Sprint(remote.Nonce)}
		}
	}
}

func (found items) addAccess(access *meta.Access) {
	for _, a := range access.ACLs {
		kind, effect, match := ACL, "allowed", ""
		if a.Deny {
			kind, effect = DenyACL, "denied"
		}
		if a.Prefixed {
			match = "prefix "
		}
		found[item{kind, fmt.Sprintf("%s on %s %s%q for %q from %s", a.Operation, a.Resource, match, a.Name, a.Principal, a.Host)}] = state{text: effect}
	}
	for _, c := range access.Credentials {
		found[item{User, fmt.Sprintf("%s (SCRAM-SHA-%d)", c.User, 256*int(c.Mechanism))}] = state{"has a password", string(c.Salt + c.StoredKey)}
	}
	for _, t := range access.Tokens {
		found[item{Token, fmt.Sprintf("%s of %q", t.ID, t.Owner)}] = state{text: "expires " + time.UnixMilli(t.ExpiresMillis).UTC().Format(time.RFC3339Nano)}
	}
	for _, q := range access.Quotas {
		name := q.Key
		for _, part := range [][2]string{{"user", q.User}, {"client", q.ClientID}, {"address", q.IP}} {
			if part[1] == meta.QuotaDefault {
				name += ", default " + part[0]
			} else if part[1] != "" {
				name += fmt.Sprintf(", %s %q", part[0], part[1])
			}
		}
		found[item{Quota, name}] = state{text: fmt.Sprint(q.Value)}
	}
}
