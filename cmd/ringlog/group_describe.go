package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/lag"
)

// groupReport is one group: who is in it, and how far it has come.
type groupReport struct {
	groupListing
	// Protocol is the assignor that is in use.
	Protocol string `json:"protocol,omitempty"`
	// Epoch is the group's, where the broker assigns; the classic protocol does not tell its generation.
	Epoch      *int32           `json:"epoch,omitempty"`
	Members    []memberReport   `json:"members"`
	Partitions []progressReport `json:"partitions"`
	// Lag is how many records are not committed yet of all partitions whose lag is known, null where none is. Lost is how many it
	// can never read any more.
	Lag  *int64 `json:"lag"`
	Lost int64  `json:"lost,omitempty"`
	// Uncommitted is how many records are in partitions without a commit, and not in Lag: whether the group will read them
	// is for auto.offset.reset of its members to say, which no broker knows.
	Uncommitted int64 `json:"uncommitted,omitempty"`
	// Watched is what only the broker knows, if it was asked. It is as old as its seen_at says, and all else is of now.
	Watched    *lag.GroupStanding `json:"watched,omitempty"`
	Rebalances []rebalanceReport  `json:"rebalances,omitempty"`
}

// memberReport is one member of a group.
type memberReport struct {
	Member     string `json:"member"`
	Instance   string `json:"instance,omitempty"`
	Client     string `json:"client"`
	Host       string `json:"host"`
	Partitions int    `json:"partitions"`
	// Idle: it has nothing to read, because there are more members than partitions.
	Idle bool `json:"idle,omitempty"`
}

// progressReport is how far a group has come in one partition. What is not known is null.
type progressReport struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"`
	Start     *int64 `json:"start"`
	End       *int64 `json:"end"`
	Lag       *int64 `json:"lag"`
	// Lost is how many records between the commit and the start of the log were deleted unread.
	Lost   int64  `json:"lost,omitempty"`
	Member string `json:"member,omitempty"`
	Client string `json:"client,omitempty"`
	Error  string `json:"error,omitempty"`
}

func newGroupDescribe(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "describe [GROUP...]",
		Short: "Show members, committed offsets and lag of consumer groups",
		Long: `Show members, committed offsets and lag of the given consumer groups, or of all.
LAG is the number of records after the committed offset. LOST is the number that
retention deleted before the group read them.

Every partition of the group's topics is listed. Without a committed offset, LAG
is "-" unless the partition is empty, because auto.offset.reset decides where
members start. Subscriptions are unknown while members are joining.

If --admin reaches a Ringlog broker, the output adds the last hour's rebalances
and their causes, a safe max.poll.records, and the records redelivered after
member failures.`,
		Example: `  ringlog group describe billing
  ringlog group describe --json`,
		Args: cobra.ArbitraryArgs,
	}
	app.clientFlags(command)
	app.adminFlag(command)
	command.RunE = app.runs(func(ctx context.Context, names []string) error {
		return app.withAdmin(ctx, func(admin *kadm.Client) error {
			reports, err := describeGroups(ctx, admin, names)
			if err != nil {
				return err
			}
			app.discountMarkers(ctx, reports)
			watched := app.watchedGroups(ctx, admin)
			for i := range reports {
				if reports[i].Watched = watched.byID[reports[i].Group]; reports[i].Watched != nil {
					reports[i].Rebalances = app.rebalances(ctx, reports[i].Group)
				}
			}
			return app.print(reports, func() {
				for i := range reports {
					if i > 0 {
						fmt.Fprintln(app.output)
					}
					app.printGroup(&reports[i])
				}
				if len(reports) == 0 {
					fmt.Fprintln(app.errorOutput, "there are no groups")
				}
			})
		})
	})
	return command
}

// describeGroups asks for everything about the groups of these names, or of all.
func describeGroups(ctx context.Context, admin *kadm.Client, names []string) ([]groupReport, error) {
	listed, err := listedConsumerGroups(ctx, admin, names)
	if err != nil || len(listed) == 0 {
		return []groupReport{}, err
	}
	reports := make([]groupReport, len(listed))
	assigned := make([]map[string]map[int32]memberReport, len(listed))
	for i, g := range listed {
		reports[i].groupListing = groupListing{g.Group, g.GroupType, g.State, g.ProtocolType, g.Coordinator}
		if assigned[i], err = reports[i].takeMembers(ctx, admin); err != nil {
			return nil, err
		}
	}
	all := make([]string, len(listed))
	for i, g := range listed {
		all[i] = g.Group
	}
	fetched := admin.FetchManyOffsets(ctx, all...)
	topics := kadm.TopicsSet{}
	for i := range reports {
		offsets := fetched[reports[i].Group]
		if offsets.Err != nil {
			return nil, groupFailure(reports[i].Group, offsets.Err)
		}
		reports[i].takeCommits(offsets.Fetched, assigned[i])
		for _, p := range reports[i].Partitions {
			topics.Add(p.Topic)
		}
	}
	if len(topics) == 0 {
		return reports, nil
	}
	starts, err := admin.ListStartOffsets(ctx, topics.Topics()...)
	if err != nil {
		return nil, fmt.Errorf("listing start offsets: %w", err)
	}
	ends, err := admin.ListEndOffsets(ctx, topics.Topics()...)
	if err != nil {
		return nil, fmt.Errorf("listing end offsets: %w", err)
	}
	for i := range reports {
		reports[i].takeBounds(starts, ends)
	}
	return reports, nil
}

// takeMembers asks for the members of a group, by the API that its type has, and returns who has which partition.
func (r *groupReport) takeMembers(ctx context.Context, admin *kadm.Client) (map[string]map[int32]memberReport, error) {
	r.Members = []memberReport{}
	owners := map[string]map[int32]memberReport{}
	own := func(member *memberReport, topic string, partitions []int32) {
		if owners[topic] == nil {
			owners[topic] = map[int32]memberReport{}
		}
		for _, partition := range partitions {
			owners[topic][partition] = *member
			member.Partitions++
		}
	}
	if r.Type == "consumer" {
		described, err := admin.DescribeConsumerGroups(ctx, r.Group)
		if err == nil {
			err = described[r.Group].Err
		}
		if err != nil {
			return nil, groupFailure(r.Group, err)
		}
		g := described[r.Group]
		r.State, r.Protocol, r.Epoch = g.State, g.AssignorName, &g.Epoch
		for _, m := range g.Members {
			member := memberReport{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost}
			if m.InstanceID != nil {
				member.Instance = *m.InstanceID
			}
			for topic, partitions := range m.Assignment {
				own(&member, topic, mapped(partitions))
			}
			r.Members = append(r.Members, member)
		}
	} else {
		described, err := admin.DescribeGroups(ctx, r.Group)
		if err == nil {
			err = described[r.Group].Err
		}
		if err != nil {
			return nil, groupFailure(r.Group, err)
		}
		g := described[r.Group]
		r.State, r.Protocol = g.State, g.Protocol
		for _, m := range g.Members {
			member := memberReport{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost}
			if m.InstanceID != nil {
				member.Instance = *m.InstanceID
			}
			if assignment, ok := m.Assigned.AsConsumer(); ok {
				for _, topic := range assignment.Topics {
					own(&member, topic.Topic, topic.Partitions)
				}
			}
			r.Members = append(r.Members, member)
		}
	}
	for i := range r.Members {
		r.Members[i].Idle = r.State == "Stable" && r.Members[i].Partitions == 0
	}
	return owners, nil
}

// mapped returns the members of a set of partitions.
func mapped(set map[int32]struct{}) (partitions []int32) {
	for partition := range set {
		partitions = append(partitions, partition)
	}
	return partitions
}

// takeCommits makes a row for every partition that has a commit or an owner.
func (r *groupReport) takeCommits(commits kadm.OffsetResponses, owners map[string]map[int32]memberReport) {
	r.Partitions = []progressReport{}
	row := func(topic string, partition int32) *progressReport {
		owner := owners[topic][partition]
		r.Partitions = append(r.Partitions, progressReport{Topic: topic, Partition: partition, Member: owner.Member, Client: owner.Client})
		return &r.Partitions[len(r.Partitions)-1]
	}
	commits.Each(func(response kadm.OffsetResponse) {
		p := row(response.Topic, response.Partition)
		switch {
		case response.Err != nil:
			p.Error = inWords(response.Err)
		case response.At >= 0:
			p.Committed = &response.At
		}
	})
	for topic, partitions := range owners {
		for partition := range partitions {
			if _, ok := commits.Lookup(topic, partition); !ok {
				row(topic, partition)
			}
		}
	}
	r.sortPartitions()
}

// addUncommitted makes a row for every other partition of the topics that have one: who reads a topic reads all of it,
// and a partition without a commit and without an owner is still to be read.
func (r *groupReport) addUncommitted(ends kadm.ListedOffsets) {
	has := kadm.TopicsSet{}
	for _, p := range r.Partitions {
		has.Add(p.Topic, p.Partition)
	}
	for topic, partitions := range has {
		for partition := range ends[topic] {
			if _, ok := partitions[partition]; !ok && partition >= 0 { // -1 stands for a topic that is gone
				r.Partitions = append(r.Partitions, progressReport{Topic: topic, Partition: partition})
			}
		}
	}
	r.sortPartitions()
}

func (r *groupReport) sortPartitions() {
	slices.SortFunc(r.Partitions, func(a, b progressReport) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

// takeBounds compares the commits with what the logs hold.
func (r *groupReport) takeBounds(starts, ends kadm.ListedOffsets) {
	r.addUncommitted(ends)
	for i := range r.Partitions {
		p := &r.Partitions[i]
		start, hasStart := starts.Lookup(p.Topic, p.Partition)
		end, hasEnd := ends.Lookup(p.Topic, p.Partition)
		if !hasStart || !hasEnd || start.Err != nil || end.Err != nil {
			if p.Error == "" {
				p.Error = inWords(cmp.Or(start.Err, end.Err, fmt.Errorf("the partition is not there")))
			}
			continue
		}
		p.Start, p.End = &start.Offset, &end.Offset
		if p.Committed == nil {
			if p.Error == "" && start.Offset == end.Offset {
				p.Lag = new(int64) // wherever it begins
				r.addLag(0)
			}
			r.Uncommitted += end.Offset - start.Offset
			continue
		}
		p.Lost = max(start.Offset-*p.Committed, 0)
		lag := max(end.Offset-max(*p.Committed, start.Offset), 0)
		p.Lag = &lag
		r.addLag(lag)
		r.Lost += p.Lost
	}
}

func (r *groupReport) addLag(records int64) {
	if r.Lag != nil {
		records += *r.Lag
	}
	r.Lag = &records
}

func (app *application) printGroup(r *groupReport) {
	fmt.Fprintf(app.output, "group %s: %s, %s, %s", printable(r.Group), cmp.Or(r.Type, "classic"), r.State, count(len(r.Members), "member"))
	if r.Protocol != "" {
		fmt.Fprintf(app.output, ", %s", printable(r.Protocol))
	}
	if r.Epoch != nil {
		fmt.Fprintf(app.output, ", epoch %d", *r.Epoch)
	}
	fmt.Fprintf(app.output, ", %s", r.lagInWords())
	if r.Lost > 0 {
		fmt.Fprintf(app.output, ", %d lost to retention", r.Lost)
	}
	fmt.Fprintln(app.output)
	now := time.Now()
	for _, note := range groupNotes(caughtUp(r.Watched, r.Rebalances, now), now) {
		fmt.Fprintln(app.output, printable(note))
	}
	if len(r.Members) > 0 {
		rows := [][]string{{"MEMBER", "CLIENT", "HOST", "PARTITIONS"}}
		for _, m := range r.Members {
			rows = append(rows, []string{m.Member, m.Client, m.Host, strconv.Itoa(m.Partitions)})
		}
		table(app.output, rows)
	}
	if len(r.Partitions) > 0 {
		rows := [][]string{{"TOPIC", "PARTITION", "COMMITTED", "START", "END", "LAG", "LOST", "MEMBER", "CLIENT"}}
		for _, p := range r.Partitions {
			row := []string{
				p.Topic, strconv.Itoa(int(p.Partition)), known(p.Committed), known(p.Start), known(p.End), known(p.Lag),
				strconv.FormatInt(p.Lost, 10), cmp.Or(p.Member, "-"), cmp.Or(p.Client, "-"),
			}
			if p.Error != "" {
				row = append(row, p.Error)
			}
			rows = append(rows, row)
		}
		table(app.output, rows)
	}
	app.printRebalances(r.Rebalances)
	for _, m := range r.Members {
		if m.Idle {
			fmt.Fprintf(app.output, "member %s (%s, %s) is idle: the group has more members than partitions to read\n", printable(m.Member), printable(m.Client), printable(m.Host))
		}
	}
}

// lagInWords is the lag of the whole group, and says so if that is not all of it.
func (r *groupReport) lagInWords() string {
	joining := r.Type != "consumer" && isJoining(r.State)
	switch {
	case len(r.Partitions) > 0:
	case joining:
		return "lag not known while members join"
	default:
		return "nothing committed"
	}
	uncommitted, unknown := 0, 0
	for i := range r.Partitions {
		switch p := &r.Partitions[i]; {
		case p.Lag != nil:
		case p.Error == "":
			uncommitted++
		default:
			unknown++
		}
	}
	words, more := "lag not known", ": up to %d in %s without a commit"
	if r.Lag != nil {
		words, more = fmt.Sprintf("lag %d", *r.Lag), ", and up to %d more in %s without a commit"
	}
	if uncommitted > 0 {
		words += fmt.Sprintf(more, r.Uncommitted, count(uncommitted, "partition"))
	}
	if unknown > 0 && unknown < len(r.Partitions) {
		words += fmt.Sprintf(", unknown for %s", count(unknown, "partition"))
	}
	if joining {
		words += "; topics without a commit are known once members have joined"
	}
	return words
}

// known writes a number that may be unknown.
func known(number *int64) string {
	if number == nil {
		return "-"
	}
	return strconv.FormatInt(*number, 10)
}
