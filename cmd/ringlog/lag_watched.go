package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/clusterview"
	"ringlog/group/lag"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/hostport"
)

// watchedGroups is what a broker knows of its groups. Any Kafka has groups; only a Ringlog broker watches them. The zero value
// knows nothing.
type watchedGroups struct {
	byID    map[string]*lag.GroupStanding
	byPlace map[lag.Place]*lag.Standing
	// missing are the brokers that did not report, and leftOut the positions that are not watched.
	missing []clusterview.Missing
	leftOut int
	// needsLogin says that the admin port has not received or accepted the command's login.
	needsLogin bool
}

var errAdminLogin = errors.New("the admin port needs a valid password or OAuth token, which commands send only over HTTPS or to loopback")

// watchedBytesMax bounds what is read of an answer.
const watchedBytesMax = 64 << 20

func (app *application) warnOfMissing(watched *watchedGroups) {
	if watched.needsLogin {
		fmt.Fprintf(app.errorOutput, "some rates and details may be missing: %v\n", errAdminLogin)
	}
	for _, missing := range watched.missing {
		fmt.Fprintf(app.errorOutput, "some rates and details may be missing: %s\n", printable(missing.String()))
	}
}

// fetchWatchedGroups asks the broker at --admin, if there is one and it is of the cluster that the client talks to; else nothing is known.
func (app *application) fetchWatchedGroups(ctx context.Context, client *kadm.Client) (watched watchedGroups) {
	hello, cancel := context.WithTimeout(ctx, app.timeout/2) // the rest is known without the admin port
	defer cancel()
	var broker struct {
		Cluster string `json:"cluster"`
	}
	if app.admin == "" {
		return watched
	}
	metadata, err := client.BrokerMetadata(hello)
	if err != nil || metadata.Cluster == "" {
		return watched
	}
	auth := app.auth.ForAdmin(hello, hostport.URL(app.admin), metadata.Cluster)
	if app.askAdminAs(hello, auth, "broker", nil, &broker) != nil || broker.Cluster != metadata.Cluster {
		return watched
	}
	pages, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	known := watchedGroups{byID: map[string]*lag.GroupStanding{}, byPlace: map[lag.Place]*lag.Standing{}}
	for after := ""; ; {
		var page struct {
			Groups  []lag.GroupStanding   `json:"groups"`
			Missing []clusterview.Missing `json:"missing_brokers"`
			LeftOut int                   `json:"left_out"`
			Next    string                `json:"next"`
		}
		if err := app.askAdmin(pages, "lag", url.Values{"after": {after}, "limit": {"1000"}, "partitions": {"true"}, "cluster": {"true"}}, &page); err != nil {
			watched.needsLogin = errors.Is(err, errAdminLogin)
			return watched
		}
		for i := range page.Groups {
			known.take(&page.Groups[i])
		}
		if known.leftOut = max(known.leftOut, page.LeftOut); len(page.Missing) > 0 {
			known.missing = page.Missing
		}
		if after = page.Next; after == "" {
			return known
		}
	}
}

func (w *watchedGroups) take(g *lag.GroupStanding) {
	w.byID[g.Group] = g
	for i := range g.Topics {
		for j := range g.Topics[i].Partitions {
			p := &g.Topics[i].Partitions[j]
			w.byPlace[p.Place] = p
		}
	}
}

// askAdmin gets a resource of the broker's JSON API. It sends the login, so a command with --brokers must first know
// that the port belongs to that cluster.
func (app *application) askAdmin(ctx context.Context, resource string, query url.Values, answer any) error {
	return app.askAdminAs(ctx, app.auth, resource, query, answer)
}

func (app *application) askAdminAs(ctx context.Context, auth clientauth.Config, resource string, query url.Values, answer any) error {
	address := hostport.URL(app.admin) + "/v1/" + resource + "?" + query.Encode()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return err
	}
	response, err := auth.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusUnauthorized {
		return fmt.Errorf("%s: %s: %w", address, response.Status, errAdminLogin)
	}
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 1024))
		return fmt.Errorf("%s: %s %s", address, response.Status, escapeControls(strings.Join(strings.Fields(string(reason)), " ")))
	}
	return json.NewDecoder(io.LimitReader(response.Body, watchedBytesMax)).Decode(answer)
}

// add takes over what the broker knows.
func (r *lagReport) add(watched *watchedGroups) {
	g := watched.byID[r.Group]
	if g == nil {
		return
	}
	r.Storm, r.RecordsPerPollMax = g.Storm, g.RecordsPerPollMax
	if g.Duplicates != nil {
		r.Duplicates = &g.Duplicates.PerSecond
	}
	if seen := watched.byPlace[r.Place]; seen != nil {
		r.FromDisk = seen.FromDisk
		r.AdoptTrend(seen)
	}
}

// groupNotes says in sentences what is worth knowing of a group as a whole, and how old that is: a table beside it may be newer.
func groupNotes(g *lag.GroupStanding, now time.Time) (notes []string) {
	if g == nil {
		return nil
	}
	if len(g.RebalancesLastHour) > 0 {
		total, causes := 0, make([]string, len(g.RebalancesLastHour))
		for i, c := range g.RebalancesLastHour {
			total += c.Count
			causes[i] = fmt.Sprintf("%s %d", c.Cause, c.Count)
		}
		note := fmt.Sprintf("generation %d, %s in the last hour: %s", g.Generation, count(total, "rebalance"), strings.Join(causes, ", "))
		if !g.SeenAt.IsZero() {
			note += fmt.Sprintf(" (as the broker saw it %s ago)", roundDuration(max(now.Sub(g.SeenAt), 0).Seconds()))
		}
		notes = append(notes, note)
	}
	if g.Storm {
		notes = append(notes, fmt.Sprintf("rebalance storm: in the last hour members were removed %s because they polled more records than they could process in %s; lower max.poll.records (librdkafka: the records processed between two polls)",
			count(g.Overruns, "time"), roundDuration(g.PollInterval)))
	}
	switch {
	case g.RecordsPerPollMax != nil:
		notes = append(notes, fmt.Sprintf("max.poll.records is safe up to %d: a record takes %s, and a poll should use at most half of a member's %s",
			*g.RecordsPerPollMax, roundDuration(*g.SecondsPerRecord), roundDuration(g.PollInterval)))
	case g.Storm && g.SecondsPerRecord != nil:
		notes = append(notes, fmt.Sprintf("one record takes %s: raise max.poll.interval.ms", roundDuration(*g.SecondsPerRecord)))
	}
	if d := g.Duplicates; d != nil && d.PerRestart >= recordsPerRestartShownMin {
		notes = append(notes, duplicatesNote(d))
	}
	return notes
}

// duplicatesNote prices the commit interval only where members did die: until then there is nothing to save.
func duplicatesNote(d *lag.Duplicates) string {
	note := fmt.Sprintf("commits every %s: when a member dies, up to %.0f records are read twice", roundDuration(d.CommitInterval), d.PerRestart)
	if d.PerSecond < recordsPerSecondShownMin {
		return note
	}
	return note + fmt.Sprintf("; member failures in the last hour caused %.2f records/s. With a commit every %s it would be %.2f, at %.1f commits/s instead of %.1f",
		d.PerSecond, roundDuration(d.Shorter.CommitInterval), d.Shorter.PerSecond, d.Shorter.CommitsPerSecond, d.CommitsPerSecond)
}

const (
	// recordsPerSecondShownMin is the least that two decimals do not round to nothing.
	recordsPerSecondShownMin = 0.005
	// recordsPerRestartShownMin is the same without decimals.
	recordsPerRestartShownMin = 0.5
)

// rebalances asks the broker at --admin for the last rebalances of a group, the newest first; nil is not known.
func (app *application) rebalances(ctx context.Context, group string) []clusterview.Rebalance {
	ctx, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	var history struct {
		Rebalances []clusterview.Rebalance `json:"rebalances"`
	}
	if err := app.askAdmin(ctx, "rebalances", url.Values{"group": {group}}, &history); err != nil {
		return nil
	}
	return history.Rebalances
}

// caughtUp returns what the broker saw of a group when it last looked, which may be seconds ago, with the rebalances that its
// coordinator has counted since: people see both, one above the other. Of a group with more than a history holds, what the
// broker saw is the better count, and stays.
func caughtUp(seen *lag.GroupStanding, rebalances []clusterview.Rebalance, now time.Time) *lag.GroupStanding {
	if seen == nil {
		return nil
	}
	group := *seen
	var counts []lag.CauseCount
	missing := 0
	for _, one := range slices.Backward(rebalances) {
		group.Generation = max(group.Generation, one.Generation)
		if now.Sub(one.At) > time.Hour {
			continue
		}
		missing++
		if i := slices.IndexFunc(counts, func(c lag.CauseCount) bool { return c.Cause == one.Cause }); i >= 0 {
			counts[i].Count++
		} else {
			counts = append(counts, lag.CauseCount{Cause: one.Cause, Count: 1})
		}
	}
	for _, c := range seen.RebalancesLastHour {
		missing -= c.Count
	}
	if missing >= 0 {
		group.RebalancesLastHour, group.SeenAt = counts, time.Time{} // it is of now
	}
	return &group
}

// rebalancesShown is how many people see; --json has all that the broker remembers.
const rebalancesShown = 5

func (app *application) printRebalances(rebalances []clusterview.Rebalance) {
	if len(rebalances) == 0 {
		return
	}
	rows := [][]string{{"REBALANCED", "GENERATION", "MEMBERS", "TOOK", "CAUSE", "CLIENT", "REASON"}}
	for _, one := range rebalances[:min(len(rebalances), rebalancesShown)] {
		took := "goes on"
		if one.Seconds != nil {
			took = roundDuration(*one.Seconds)
		}
		if one.Overrun > 0 {
			one.Cause += fmt.Sprintf(", %d too late", one.Overrun)
		}
		rows = append(rows, []string{one.At.Local().Format("2006-01-02T15:04:05Z07:00"), strconv.Itoa(int(one.Generation)), strconv.Itoa(one.Members), took,
			one.Cause, cmp.Or(one.Client, "-"), cmp.Or(one.Reason, "-")})
	}
	table(app.output, rows)
}
