package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/perf/lab"
	"ringlog/perf/niclab"
)

const versionPath = "cmd/ringlog/VERSION"

// outcome is the raw result of a row, which is saved after every run.
type outcome struct {
	Row        string `json:"row"`
	Definition string `json:"definition"`
	Date       string `json:"date"`
	Machine    string `json:"machine"`
	// Version is the release number of the checkout.
	Version string `json:"version,omitempty"`
	// Complete is false after a failure or an interruption.
	Complete bool          `json:"complete"`
	Report   lab.Report    `json:"report"`
	Links    niclab.Report `json:"links,omitzero"`
	Store    []storeRun    `json:"store,omitempty"`
	// Observed has further metrics of runs, by their index in the report.
	Observed map[int]map[string]float64 `json:"observed,omitempty"`
	// Omitted has the reasons why systems were not measured.
	Omitted []string `json:"omitted,omitempty"`

	// These optional fields are part of the released format. No current row sets them.
	Method   string                        `json:"method,omitempty"`
	Figures  []figure                      `json:"figures,omitempty"`
	Warnings []string                      `json:"warnings,omitempty"`
	SlowTime map[string]map[string]float64 `json:"slow_time,omitempty"`
	Table    string                        `json:"table,omitempty"`
}

type figure struct {
	Name   string    `json:"name"`
	Values []float64 `json:"values"`
}

func (o outcome) whole() bool { return o.Complete && o.Omitted == nil }

type outcomes []outcome

func (all outcomes) report() (merged lab.Report) {
	for _, o := range all {
		merged.Kind, merged.Environment = o.Report.Kind, o.Report.Environment
		merged.Runs, merged.Notes = append(merged.Runs, o.Report.Runs...), appendNew(merged.Notes, o.Report.Notes...)
	}
	return merged
}

// regenerate measures the published rows that have no complete result for this commit and profile, and writes the page.
func (o *options) regenerate(ctx context.Context) error {
	commit, err := measuredCommit(ctx)
	if err != nil {
		return err
	}
	dir := filepath.Join(o.out, commit+"-"+string(o.profile))
	saved, err := o.readOutcomes(dir)
	if err != nil {
		return err
	}
	rows, err := o.missingRows(saved)
	if err != nil {
		return err
	}
	version, err := os.ReadFile(versionPath)
	if err != nil {
		return err
	}
	for _, r := range rows {
		if !o.dryRun && !o.prepareOnly {
			os.Remove(filepath.Join(dir, r.name+".json")) // so that an interrupted -redo leaves it missing
		}
	}
	failures := o.measure(ctx, rows, func(result outcome) error {
		result.Version = strings.TrimSpace(string(version))
		return saveAtomically(filepath.Join(dir, result.Row+".json"), func(w io.Writer) error { return json.NewEncoder(w).Encode(result) })
	})
	if saved, err = o.readOutcomes(dir); err != nil || len(saved) == 0 || o.dryRun || o.prepareOnly {
		return errors.Join(failures, err)
	}
	log.Print("raw results are in ", dir)
	if ctx.Err() != nil {
		return errors.Join(failures, errors.New("to resume, run the command again, with -sections in place of any -redo"))
	}
	if !o.publish {
		return errors.Join(failures, o.show(saved), publish(dir, commit, saved))
	}
	for _, result := range saved {
		for _, reason := range result.Omitted {
			failures = errors.Join(failures, fmt.Errorf("%s was not published: %s", result.Row, reason))
		}
	}
	return errors.Join(failures, o.show(saved), publish(".", commit, saved))
}

// measuredCommit is the last commit that changed more than documentation, tests and tools, so that
// results stay valid while those are edited. Uncommitted changes add their checksum.
func measuredCommit(ctx context.Context) (string, error) {
	git := func(arguments ...string) (string, error) {
		return output(exec.CommandContext(ctx, "git", append(arguments, "--", ".", ":!*.md", ":!docs", ":!tools", ":!*_test.go")...))
	}
	commit, err := git("log", "-1", "--format=%h", "--abbrev=7")
	if err != nil {
		return "", err
	}
	changes, err := git("diff", "HEAD")
	if changes != "" {
		commit += fmt.Sprintf("+modified-%.3x", sha256.Sum256([]byte(changes)))
	}
	return commit, err
}

// readOutcomes returns the saved results of the rows as they are defined now.
func (o *options) readOutcomes(dir string) (all outcomes, _ error) {
	for _, d := range definitions() {
		var saved outcome
		path := filepath.Join(dir, d.name+".json")
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = json.Unmarshal(text, &saved)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s (delete it to measure the row again): %w", path, err)
		}
		if r, err := o.newRow(d, ""); err == nil && saved.Definition == o.identity(r) {
			all = append(all, saved)
		}
	}
	return all, nil
}

// missingRows returns the rows of -redo, and the incomplete ones of -sections. With neither, all sections count.
func (o *options) missingRows(saved outcomes) (rows []row, _ error) {
	split := func(list string) []string { return strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) }
	wanted, redo := split(o.sections), split(o.redo)
	for _, name := range slices.Concat(wanted, redo) {
		if err := checkPublished(name); err != nil {
			return nil, err
		}
	}
	for _, s := range sections {
		for _, d := range s.rows {
			named := func(list []string) bool {
				return slices.Contains(list, s.name) || slices.Contains(list, d.name)
			}
			selected := named(wanted) || len(wanted)+len(redo) == 0
			r, err := o.newRow(d, "")
			if err != nil {
				return nil, fmt.Errorf("row %s: %w", d.name, err)
			}
			done := slices.ContainsFunc(saved, func(o outcome) bool { return o.Row == d.name && o.whole() })
			if named(redo) || selected && !done {
				rows = append(rows, r)
			}
		}
	}
	return rows, nil
}

func checkPublished(name string) error {
	if _, isRow := definitionOf(name); !isRow && !slices.Contains(sectionNames(), name) {
		return fmt.Errorf("unknown section or row %q (sections: %s)", name, strings.Join(sectionNames(), ", "))
	}
	return nil
}

// saveAtomically keeps the earlier content if the disk is full.
func saveAtomically(path string, render func(io.Writer) error) error {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), lab.Save(path+".tmp", render)); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}
