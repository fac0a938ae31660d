package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ringlog/admin/relayclient"
	"ringlog/admin/salvageadmin"
	"ringlog/meta"
)

// selectingSalvage ends a command with the selection of selectSalvage.
func (l commandLine) selectingSalvage(r *request) commandLine {
	if id := r.text("id"); id != "" {
		return l.with("--id", id)
	}
	return l.operands(r.text("topic"))
}

func replaySalvageCommand(r *request) commandLine {
	return cli("salvage", "replay").option("--to", r.text("to")).option("--open-transactions", r.text("open-transactions")).
		when(r.flag("allow-duplicates"), "--allow-duplicates").when(r.flag("allow-overwrite"), "--allow-overwrite").when(r.flag("execute"), "--execute").selectingSalvage(r)
}

func replaySalvage(c *Console, r *request) (*task, error) {
	selection, err := c.readableSalvage(r, meta.OpRead, meta.OpWrite)
	if to := r.text("to"); err == nil && to != "" {
		err = r.precheck(meta.OpWrite, meta.ACLTopic, to)
	}
	if err != nil {
		return nil, err
	}
	replay := &salvageadmin.Replay{
		To: r.text("to"), Open: cmp.Or(salvageadmin.OpenPolicy(r.text("open-transactions")), salvageadmin.OpenFail), Patience: relayclient.Timeout,
		AllowDuplicates: r.flag("allow-duplicates"), Overwrite: r.flag("allow-overwrite"), Execute: r.flag("execute"), Limits: salvageLimits,
	}
	switch compacted := r.Allows(meta.OpWrite, meta.ACLTopic, replay.To) && c.isCompacted(replay.To); {
	case !slices.Contains([]salvageadmin.OpenPolicy{salvageadmin.OpenFail, salvageadmin.OpenSkip, salvageadmin.OpenReplay}, replay.Open):
		err = invalid("open-transactions must be fail, skip or replay")
	case replay.Execute && (replay.Overwrite || compacted):
		err = r.confirmLoss(selection.topic, "in a compacted topic this overwrites newer values")
	}
	// Two replays at once would not see each other's records, and append them twice.
	return &task{subject: "replay " + selection.topic, run: func(ctx context.Context, t *taskRun) (string, error) {
		return runReplay(ctx, t, replay, selection.ToReplay(selection.ids))
	}}, err
}

func (c *Console) isCompacted(name string) bool {
	topic, err := c.findTopic(name)
	return err == nil && topic.Config.Compact
}

func runReplay(ctx context.Context, t *taskRun, replay *salvageadmin.Replay, entries []salvageadmin.Entry) (string, error) {
	var read, produced int64
	replay.Warn = t.warn
	replay.Progress = func(bytes int64) {
		read += bytes
		t.progress("Read " + formatBytes(float64(read)) + "; each entry is read twice.")
	}
	replay.Scanned = func(done, total int64) {
		t.progress(fmt.Sprintf("Checking the partition for duplicates: %s of %s offsets.", formatCount(done), formatCount(total)))
	}
	t.Columns = []string{"Partition", "Entry", "Appended", "Duplicates", "Aborted", "Open", "Error"}
	var first error
	for _, result := range replay.Run(ctx, t.client, entries) {
		t.row(fmt.Sprintf("%s-%d", result.Topic, result.Partition), result.ID, formatCount(result.Produced), formatCount(result.Duplicates),
			formatCount(result.Aborted), formatCount(result.Open), cmp.Or(result.Error, unknown))
		if produced += result.Produced; first == nil && result.Err != nil {
			first = fmt.Errorf("entry %s failed: %w", result.ID, result.Err)
		}
	}
	summary := "Appended " + plural(produced, "record") + "."
	if !replay.Execute {
		summary, t.Columns[2] = "Dry run: nothing was changed. A replay would append "+plural(produced, "record")+".", "To append"
	}
	if first != nil {
		return "", fmt.Errorf("%w. %s", first, summary)
	}
	return summary, nil
}

func dropSalvageCommand(r *request) commandLine {
	if r.text("id") == "" {
		return ""
	}
	return cli("salvage", "drop", "--execute", "--id", r.text("id"))
}

func dropSalvage(c *Console, r *request) (*task, error) {
	if r.text("id") == "" {
		return nil, invalid("the entry's id is required, because a topic can have entries that you have not seen")
	}
	selection, err := c.selectSalvage(r)
	if err != nil {
		return nil, err
	}
	entries := selection.ToDrop(selection.ids)
	if _, absent := c.findTopic(selection.topic); absent != nil { // a held log is not marked as an orphan
		err = r.precheckCluster(meta.OpAlter)
	} else {
		err = r.precheckOrphans(entries)
	}
	if err == nil && !r.Allows(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName) {
		err = r.precheck(meta.OpDelete, meta.ACLTopic, selection.topic)
	}
	if err != nil {
		return nil, err
	}
	return &task{run: func(ctx context.Context, t *taskRun) (string, error) {
		t.Columns = []string{"Partition", "Entry", "Broker"}
		for i, e := range entries {
			if err := salvageadmin.Drop(ctx, t.client, e); err != nil {
				return "", fmt.Errorf("dropped %d of %d entries; entry %s failed: %w", i, len(entries), e.ID, err)
			}
			t.row(e.Label(), e.ID, fmt.Sprint(e.Broker))
		}
		return "These entries were dropped.", nil
	}}, r.confirmLoss(cmp.Or(selection.topic, r.text("id")), "this deletes the records for good")
}
