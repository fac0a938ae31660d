package calibrate

// Reports of ringlog perf nic. Package niclab imports this one, so the fields that are read are declared here.

import (
	"cmp"
	"fmt"
	"slices"

	"ringlog/perf"
	"ringlog/perf/lab"
)

type nicReport struct {
	Rows  []nicRow `json:"rows"`
	Error string   `json:"error"`
}

type nicRow struct {
	Volume struct {
		Bytes      int64 `json:"bytes_per_s"`
		Operations int64 `json:"operations_per_s"`
	} `json:"volume"`
	// Conditions cover the whole search, whose other runs found the limit.
	Conditions perf.Conditions `json:"conditions"`
	Run        lab.Result      `json:"run"`
	Rounds     []struct {
		Run      lab.Result     `json:"run"`
		Limiting lab.RunVerdict `json:"limiting"`
	} `json:"rounds"`
}

var emulatedVolume = perf.Condition{Kind: "emulated-volume", Message: "the brokers wrote to throttled volumes in memory", Invalidates: []perf.Resource{perf.ResourceDisk}}

// runs gives the fastest run of each search the limit that ended the search.
func (row nicRow) runs() (runs lab.Runs) {
	if len(row.Rounds) == 0 {
		return lab.Runs{row.Run}
	}
	for _, round := range row.Rounds {
		if round.Limiting.Limit != "" {
			round.Run.Verdict = &lab.RunVerdict{Limit: round.Limiting.Limit, Next: round.Limiting.Next}
		}
		runs = append(runs, round.Run)
	}
	return runs
}

func (c *calibration) readNIC(path string, text []byte) error {
	var report nicReport
	if err := lab.DecodeReport(path, text, &report); err != nil {
		return err
	}
	if len(report.Rows) == 0 {
		return fmt.Errorf("%s has no result: %s", path, cmp.Or(report.Error, "it has no rows"))
	}
	if report.Error != "" {
		c.addConditions(path, perf.Conditions{{Kind: "incomplete", Message: "the experiment ended early: " + report.Error}})
	}
	codec := report.Rows[0].runs()[0].Workload.Compression
	for i, row := range report.Rows {
		name := runName(path, i, len(report.Rows))
		for _, run := range row.runs() {
			if len(row.Conditions) > 0 {
				run.Conditions = slices.Clone(row.Conditions)
			}
			if row.Volume.Bytes > 0 || row.Volume.Operations > 0 {
				run.Conditions = slices.Insert(run.Conditions, 0, emulatedVolume)
			}
			if run.Workload.Compression == codec {
				c.add(name, run)
			} else {
				c.discard(name, "the codec differs from that of the first row", allFigures)
			}
		}
	}
	return nil
}
