package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterview"
	"ringlog/admin/lagverdict"
	"ringlog/group/groupadmin"
	"ringlog/group/lag"
)

// groupReport is one group: who is in it, and how far it has come.
type groupReport struct {
	groupListing
	// Protocol is the assignor that is in use.
	Protocol string `json:"protocol,omitempty"`
	// Epoch is the group's, where the broker assigns; the classic protocol does not tell its generation.
	Epoch      *int32              `json:"epoch,omitempty"`
	Members    []groupadmin.Member `json:"members"`
	Partitions []progressReport    `json:"partitions"`
	// Lag is how many records are not committed yet of all partitions whose lag is known, null where none is. Lost is how many it
	// can never read any more.
	Lag  *int64 `json:"lag"`
	Lost int64  `json:"lost,omitempty"`
	// Uncommitted is how many records are in partitions without a commit, and not in Lag: whether the group will read them
	// is for auto.offset.reset of its members to say, which no broker knows.
	Uncommitted int64 `json:"uncommitted,omitempty"`
	// CommitAge is the time since the last commit of a group without members, if a broker was asked.
	CommitAge *float64 `json:"commit_age_seconds,omitempty"`
	// NotReady says why a streams group gets no tasks.
	NotReady string `json:"not_ready,omitempty"`
	// Verdict is absent for a group without partitions.
	Verdict lagverdict.Verdict `json:"verdict,omitzero"`
	// Watched is what only the broker knows, if it was asked. It is as old as its seen_at says, and all else is of now.
	Watched    *lag.GroupStanding      `json:"watched,omitempty"`
	Rebalances []clusterview.Rebalance `json:"rebalances,omitempty"`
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
	// PastEnd says that Committed is after End. Lag is then 0.
	PastEnd bool `json:"past_end,omitempty"`
}

func newGroupDescribe(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "describe [GROUP...]",
		Short: "Show members, committed offsets and lag of consumer groups",
		Long: `Show members, committed offsets and lag of the given consumer groups, or of all.
LAG is the number of records after the committed offset. LOST is the number that
retention deleted before the group read them. Members of a streams group are
listed with their active and standby tasks.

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
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			reports, err := app.describeGroups(ctx, &lagSampler{client: client, admin: admin, groups: names, brief: true})
			if err != nil {
				return err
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
func (app *application) describeGroups(ctx context.Context, sampler *lagSampler) ([]groupReport, error) {
	listed, err := listedConsumerGroups(ctx, sampler.admin, sampler.groups)
	if err != nil {
		return nil, err
	}
	memberships := groupadmin.Describe(ctx, sampler.client, listed)
	consumers, err := sampler.withoutRedrivePositions(ctx, slices.Clone(listed))
	if err != nil {
		return nil, err
	}
	sample, err := sampler.sampleOf(ctx, consumers, memberships)
	if err != nil {
		return nil, err
	}
	watched, rows, byGroup := app.fetchWatchedGroups(ctx, sampler.admin), sample.reports(), map[string][]lagReport{}
	app.warnOfMissing(&watched)
	totals := judgeLag(rows, listed, &watched)
	slices.SortFunc(rows, func(a, b lagReport) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, row := range rows {
		byGroup[row.Group] = append(byGroup[row.Group], row)
	}
	reports := make([]groupReport, 0, len(listed))
	for _, g := range listed {
		total, m := totals[g.Group], memberships[g.Group]
		if sampler.skips(m.Err) {
			continue
		}
		if m.Err != nil {
			return nil, groupFailure(g.Group, m.Err)
		}
		r := groupReport{groupListing: groupListing{g.Group, g.GroupType, m.State, g.ProtocolType, g.Coordinator}, Protocol: m.Protocol, Epoch: m.Epoch, Members: m.Members, NotReady: m.NotReady,
			Partitions: []progressReport{}, Lag: total.Lag, Uncommitted: total.Uncommitted, CommitAge: total.CommitAge, Verdict: total.Status, Watched: watched.byID[g.Group]}
		for _, row := range byGroup[g.Group] {
			owner := m.Owners[row.Topic][row.Partition]
			p := progressReport{row.Topic, row.Partition, row.Committed, row.Start, row.End, row.Lag, lagverdict.Lost(&row.Standing), owner.Member, owner.Client, row.Error, row.Ahead}
			r.Partitions, r.Lost = append(r.Partitions, p), r.Lost+p.Lost
		}
		if r.Watched != nil {
			r.Rebalances = app.rebalances(ctx, g.Group)
		}
		reports = append(reports, r)
	}
	return reports, nil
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
	if r.CommitAge != nil {
		fmt.Fprintf(app.output, ", %s", lagverdict.LastCommit(*r.CommitAge))
	}
	fmt.Fprintln(app.output)
	if r.NotReady != "" {
		fmt.Fprintln(app.output, "no tasks are assigned:", printable(r.NotReady))
	}
	app.printVerdict(r.Group, r.Verdict)
	now := time.Now()
	for _, note := range groupNotes(caughtUp(r.Watched, r.Rebalances, now), now) {
		fmt.Fprintln(app.output, printable(note))
	}
	if len(r.Members) > 0 {
		table(app.output, groupMemberRows(r.Members))
	}
	if len(r.Partitions) > 0 {
		rows := [][]string{{"TOPIC", "PARTITION", "COMMITTED", "START", "END", "LAG", "LOST", "MEMBER", "CLIENT"}}
		for _, p := range r.Partitions {
			behind := known(p.Lag)
			if p.PastEnd {
				behind = "past the end"
			}
			row := []string{
				p.Topic, strconv.Itoa(int(p.Partition)), known(p.Committed), known(p.Start), known(p.End), behind,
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

func groupMemberRows(members []groupadmin.Member) [][]string {
	rows := [][]string{{"MEMBER", "CLIENT", "HOST", "PARTITIONS"}}
	if members[0].Streams != nil {
		rows[0] = append(rows[0], "ACTIVE", "STANDBY")
	}
	for _, m := range members {
		row := []string{m.Member, m.Client, m.Host, strconv.Itoa(m.Partitions)}
		if thread := m.Streams; thread != nil {
			row = append(row, cmp.Or(strings.Join(thread.Active, ","), "-"), cmp.Or(strings.Join(thread.Standby, ","), "-"))
		}
		rows = append(rows, row)
	}
	return rows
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
	uncommitted, unknown, pastEnd := 0, 0, 0
	for i := range r.Partitions {
		switch p := &r.Partitions[i]; {
		case p.PastEnd:
			pastEnd++
		case p.Lag != nil:
		case p.Error == "":
			uncommitted++
		default:
			unknown++
		}
	}
	if pastEnd == len(r.Partitions) {
		return "past the end of " + count(pastEnd, "partition")
	}
	words, more := "lag not known", ": up to %d in %s without a commit"
	if r.Lag != nil {
		words, more = fmt.Sprintf("lag %d", *r.Lag), ", and up to %d more in %s without a commit"
	}
	if uncommitted > 0 {
		words += fmt.Sprintf(more, r.Uncommitted, count(uncommitted, "partition"))
	}
	if pastEnd > 0 {
		words += ", past the end of " + count(pastEnd, "partition")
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
