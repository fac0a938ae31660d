package main

import (
	"fmt"
	"strings"
	"time"

	"ringlog/broker/mirror"
)

func (app *application) printMirror(m mirror.Status, partitions bool) {
	fmt.Fprintf(app.output, "Mirror %s of %s (cluster %s): %s\n", m.Name, printable(strings.Join(m.Source, ",")), printable(m.SourceCluster), m.State)
	rows := [][]string{{"TOPIC", "STATE", "LAG", "BEHIND", "COPIED", "RATE", "ETA", "LOST"}}
	var details []string
	for _, topic := range m.Topics {
		rows = append(rows, mirrorRow(topic.Name, topic.Summary))
		for i := 0; partitions && i < len(topic.Partitions); i++ {
			rows = append(rows, mirrorRow(fmt.Sprintf("  %s-%d", topic.Name, i), topic.Partitions[i].Summary))
		}
		if topic.Detail != "" {
			details = append(details, topic.Detail)
		}
	}
	if len(m.Topics) > 1 {
		rows = append(rows, mirrorRow("(total)", m.Summary))
	}
	if len(m.Topics) == 0 {
		fmt.Fprintf(app.output, "No topic of the source matches %s yet.\n", printable(m.TopicPattern))
	} else {
		table(app.output, rows)
	}
	if m.BytesPerSecondMax > 0 {
		fmt.Fprintf(app.output, "Throttle: %.3g MB/s per broker.\n", float64(m.BytesPerSecondMax)/1e6)
	}
	switch {
	case m.State == mirror.StatePromoted:
	case m.GroupPattern == "":
		fmt.Fprintln(app.output, "Group offsets are not copied; to copy them, run ringlog mirror set with --groups.")
	case m.GroupsAgeSeconds == nil:
		fmt.Fprintln(app.output, "Group offsets were not copied yet.")
	default:
		fmt.Fprintf(app.output, "Offsets of %s were copied %s ago.\n", count(m.Groups, "group"), secondsOrUnknown(m.GroupsAgeSeconds))
	}
	app.printLines(append(details, m.Notes...))
}

func mirrorRow(name string, s mirror.Summary) []string {
	if s.State == mirror.StatePromoted {
		return []string{name, string(s.State), "-", "-", "-", "-", "-", fmt.Sprint(s.LostRecords)}
	}
	copied := "unknown"
	if s.LagRecords != nil && *s.LagRecords == 0 {
		copied = "100%"
	} else if s.LagRecords != nil {
		copied = fmt.Sprintf("%d%%", min(int(100*float64(s.CopiedRecords)/float64(s.CopiedRecords+*s.LagRecords)), 99))
	}
	return []string{name, string(s.State), numberOrUnknown(s.LagRecords), secondsOrUnknown(s.LagSeconds), copied,
		fmt.Sprintf("%.1f MB/s", s.BytesPerSecond/1e6), secondsOrUnknown(s.ETASeconds), fmt.Sprint(s.LostRecords)}
}

func numberOrUnknown(number *int64) string {
	if number == nil {
		return "unknown"
	}
	return fmt.Sprint(*number)
}

func secondsOrUnknown(seconds *float64) string {
	switch {
	case seconds == nil || *seconds > 1e9:
		return "unknown"
	case *seconds < 10:
		return fmt.Sprintf("%.1fs", *seconds)
	}
	return (time.Duration(*seconds) * time.Second).String()
}

func (app *application) printLines(lines []string) {
	for _, line := range lines {
		fmt.Fprintln(app.output, printable(line))
	}
}

// printCutover lists where local writes begin and, after a failover, what may be lost.
func (app *application) printCutover(op mirror.Op, response mirror.Response) {
	if len(response.Obstacles) > 0 || len(response.Mirrors) == 0 {
		return
	}
	m := response.Mirrors[0]
	rows := [][]string{{"PARTITION", "MIRRORED UP TO", "LOST", "ABORTED TRANSACTIONS", "LAST KNOWN LAG", "LAST CONTACT"}}
	var faults []string
	for _, topic := range m.Topics {
		for _, p := range topic.Partitions {
			name, end := fmt.Sprintf("%s-%d", topic.Name, p.Partition), fmt.Sprint(p.End)
			if p.DivergedAt != nil {
				end = fmt.Sprintf("diverged at or before %d", *p.DivergedAt)
			}
			if p.Detail != "" {
				faults = append(faults, name+": "+p.Detail)
			}
			rows = append(rows, []string{name, end, fmt.Sprint(p.LostRecords),
				fmt.Sprint(p.Aborted), numberOrUnknown(p.LastKnownLag), secondsOrUnknown(p.ContactAgeSeconds)})
		}
	}
	for i := 0; op == mirror.OpPromote && i < len(rows); i++ {
		rows[i] = rows[i][:3]
	}
	table(app.output, rows)
	app.printLines(faults)
	warnings := response.Notes
	if op == mirror.OpFailover {
		warnings = m.Notes // of the last poll
	}
	for _, warning := range warnings {
		fmt.Fprintln(app.output, "warning:", printable(warning))
	}
	switch {
	case op == mirror.OpFailover:
		fmt.Fprintf(app.output, "Failed over %s. The last known lag is lost, and so is whatever the source received after the last contact.\n", count(len(m.Topics), "topic"))
		if m.GroupPattern != "" {
			fmt.Fprintf(app.output, "Consumers repeat what they processed since the last copy of group offsets (age: %s).\n", secondsOrUnknown(m.GroupsAgeSeconds))
		}
	case len(response.Missed) == 0:
		fmt.Fprintf(app.output, "Promoted %s. Every partition ends where the source's does.\n", count(len(m.Topics), "topic"))
	}
	if m.GroupPattern == "" {
		fmt.Fprintln(app.output, "Group offsets were not copied, so consumers start where auto.offset.reset says.")
	}
}
