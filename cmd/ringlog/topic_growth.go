package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/groupadmin"
	"ringlog/internal/base/bulk"
)

// growth is what more partitions do to one topic.
type growth struct {
	Topic string `json:"topic"`
	From  int    `json:"from"`
	To    int    `json:"to"`
	// KeysMoved is the share of keys that belong to another partition afterwards.
	KeysMoved float64 `json:"keys_moved"`
	// Groups read the topic: they have committed offsets for it, or members that are subscribed to it.
	Groups []string `json:"groups"`
	// StatefulGroups are streams groups that use the topic and whose changelogs may no longer fit it.
	StatefulGroups []string `json:"stateful_streams_groups,omitempty"`
	// WithoutOffset are those of Groups that have no offset in the new partitions once these are there. Ringlog leaves none.
	WithoutOffset []string `json:"groups_without_offset,omitempty"`
	compacted     bool
	replicas      int
}

// growthsOf looks the topics up; it fails with the first one that is not there.
func growthsOf(ctx context.Context, admin *kadm.Client, topics []string, partitions int32) ([]growth, error) {
	details, err := admin.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("listing topics: %w", err)
	}
	growths := make([]growth, len(topics))
	for i, topic := range topics {
		if err := details[topic].Err; err != nil {
			return nil, topicFailure(ctx, admin, topic, err)
		}
		present := len(details[topic].Partitions)
		growths[i] = growth{Topic: topic, From: present, To: int(partitions), KeysMoved: keysMoved(present, int(partitions)), Groups: []string{}, replicas: details[topic].Partitions.NumReplicas()}
	}
	if partitions == 0 {
		return growths, nil
	}
	configs, err := bulk.TopicConfigs(ctx, admin, topics)
	if err != nil {
		return nil, fmt.Errorf("describing configurations: %w", err)
	}
	for i := range growths {
		described, err := describeConfigs(configs, growths[i].Topic, true)
		if err != nil {
			return nil, err
		}
		growths[i].compacted = slices.ContainsFunc(described, func(c configDescription) bool {
			return c.Name == "cleanup.policy" && strings.Contains(c.Value, "compact")
		})
	}
	return growths, nil
}

// keysMoved is the share of keys whose partition, their hash modulo the number of partitions,
// is another one after that number changed. Of the remainders by the least common multiple
// of both, those below the smaller number are the same by either; the others differ.
func keysMoved(from, to int) float64 {
	if from <= 0 || to <= 0 {
		return 0
	}
	a, b := from, to
	for b != 0 {
		a, b = b, a%b
	}
	multiple := from / a * to
	return 1 - float64(min(from, to))/float64(multiple)
}

// takeReaders looks up which groups read the topics that grow.
func takeReaders(ctx context.Context, client *kgo.Client, growths []growth) error {
	grows := func(g growth) bool { return g.To > g.From }
	if !slices.ContainsFunc(growths, grows) {
		return nil
	}
	readers, stateful, err := readersOfTopics(ctx, client)
	if err != nil {
		return err
	}
	for i := range growths {
		growths[i].Groups = append(growths[i].Groups, readers[growths[i].Topic]...)
		growths[i].StatefulGroups = stateful[growths[i].Topic]
	}
	return nil
}

// readersOfTopics returns which groups read each topic: those that have committed offsets for it, and those with
// members that are subscribed to it. stateful has the streams groups whose state depends on it. The lists are sorted.
func readersOfTopics(ctx context.Context, client *kgo.Client) (readers, stateful map[string][]string, err error) {
	admin := kadm.NewClient(client)
	listed, err := listedConsumerGroups(ctx, admin, nil)
	if err != nil || len(listed) == 0 {
		return nil, nil, err
	}
	var all []string
	var detailed []kadm.ListedGroup
	for _, group := range listed {
		if all = append(all, group.Group); hasMembers(group.State) || group.GroupType == "streams" {
			detailed = append(detailed, group)
		}
	}
	readers, stateful = map[string][]string{}, map[string][]string{}
	add := func(group, topic string) {
		if !slices.Contains(readers[topic], group) {
			readers[topic] = append(readers[topic], group)
		}
	}
	for group, response := range bulk.FetchOffsets(ctx, admin, all) {
		if response.Err != nil && !bulk.IsDeleted(response.Err) {
			return nil, nil, groupFailure(group, response.Err)
		}
		response.Fetched.Each(func(commit kadm.OffsetResponse) {
			if commit.At >= 0 {
				add(group, commit.Topic)
			}
		})
	}
	described := groupadmin.Describe(ctx, client, detailed)
	for _, listing := range detailed {
		group, members := listing.Group, described[listing.Group]
		hidden := errors.Is(members.Err, kerr.TopicAuthorizationFailed) // the group also uses topics of others
		if members.Err != nil && hasMembers(listing.State) && !hidden && !bulk.IsDeleted(members.Err) {
			return nil, nil, groupFailure(group, members.Err)
		}
		for _, topic := range members.StatefulTopics {
			stateful[topic] = append(stateful[topic], group)
		}
		for topic := range members.Owners {
			add(group, topic)
		}
	}
	for _, groups := range readers {
		slices.Sort(groups)
	}
	return readers, stateful, nil
}

// takeUnprotected finds the groups that have no offset in a new partition. Who may not ask for offsets is told
// nothing, since the partitions are there.
func (g *growth) takeUnprotected(ctx context.Context, admin *kadm.Client) {
	if g.To <= g.From || len(g.Groups) == 0 {
		return
	}
	fetched := bulk.FetchOffsets(ctx, admin, g.Groups)
	for _, group := range g.Groups {
		commits := fetched[group]
		if commits.Err != nil {
			continue
		}
		for partition := g.From; partition < g.To; partition++ {
			if commit, ok := commits.Fetched.Lookup(g.Topic, int32(partition)); !ok || commit.At < 0 {
				g.WithoutOffset = append(g.WithoutOffset, group)
				break
			}
		}
	}
}

// groupsNamedMax is how many groups are named on a screen; --json has all.
const groupsNamedMax = 10

// joinGroups names groups for people.
func joinGroups(groups []string) string {
	named := make([]string, min(len(groups), groupsNamedMax))
	for i := range named {
		named[i] = printable(groups[i])
	}
	text := strings.Join(named, ", ")
	if more := len(groups) - len(named); more > 0 {
		return fmt.Sprintf("%s and %d more", text, more)
	}
	return text
}

// confirmGrowth says what more partitions do, and asks whoever sits at a terminal unless --yes says that it need not. A
// script has to say --yes: what it has on its input is not meant for this question.
func (app *application) confirmGrowth(ctx context.Context, growths []growth, alteration *topicAlteration) error {
	grows := false
	for _, g := range growths {
		if g.To <= g.From {
			continue // the broker refuses it, in its own words
		}
		if g.compacted && !alteration.force {
			return &failure{exitRefused, fmt.Errorf("topic %q is compacted, and %.0f%% of its keys would keep a stale value in their old partition", g.Topic, 100*g.KeysMoved),
				"create a larger topic and copy the records; or, if keys are never updated: --force"}
		}
		grows = true
		fmt.Fprintf(app.errorOutput, "%s, from %d to %d partitions: %.0f%% of its keys will go to another partition than before.\n", g.Topic, g.From, g.To, 100*g.KeysMoved)
		if len(g.Groups) > 0 {
			fmt.Fprintf(app.errorOutput, "Read by %s: %s.\n", count(len(g.Groups), "group"), joinGroups(g.Groups))
		}
		if len(g.StatefulGroups) > 0 {
			fmt.Fprintf(app.errorOutput, "Stateful streams groups may stop until they are reset: %s.\n", joinGroups(g.StatefulGroups))
		}
	}
	if !grows || alteration.yes || alteration.dryRun {
		return nil
	}
	fmt.Fprint(app.errorOutput, "Earlier records do not move: consumers may read a key's new records before its old ones.\n"+
		"It cannot be undone.")
	return app.goOn(ctx, "nothing was changed")
}

// goOn ends a sentence with a question to whoever sits at the terminal. Any answer but yes is a failure that says what was left undone.
// So is the lack of a terminal, as under ssh or kubectl exec.
func (app *application) goOn(ctx context.Context, undone string) error {
	if !app.interactive {
		fmt.Fprintln(app.errorOutput)
		return &failure{exitUsage, errors.New(undone + ": confirmation requires a terminal"), "to confirm: --yes; to preview: --dry-run"}
	}
	fmt.Fprint(app.errorOutput, " Continue? [y/N] ")
	var answer string
	read := make(chan error, 1)
	go func() { // a terminal that says nothing would keep an interrupt waiting; this ends with the process
		var err error
		answer, err = bufio.NewReader(app.input).ReadString('\n')
		read <- err
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(app.errorOutput)
		return &failure{code: exitInterrupted, cause: errors.New("interrupted: " + undone)}
	case err := <-read:
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("reading the answer: %w", err)
		}
	}
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		fmt.Fprintln(app.errorOutput)
		return &failure{exitFailed, errors.New(undone), "to skip confirmation: --yes"}
	}
	return nil
}
