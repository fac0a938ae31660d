package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestVersionIsAReleaseOfTheChangelog(t *testing.T) {
	// Debian, Helm and image tags all accept this form.
	if !regexp.MustCompile(`^\d+\.\d+\.\d+\n$`).MatchString(versionFile) {
		t.Fatalf("VERSION holds %q, want MAJOR.MINOR.PATCH", versionFile)
	}
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	// The first section has the number as its heading, or names it while it is unreleased.
	newest := regexp.MustCompile(`(?m)^## (?:Unreleased\n\nThis will be release (\S+)\.|(.*))`).FindStringSubmatch(string(changelog))
	if newest == nil || newest[1]+newest[2]+"\n" != versionFile {
		t.Errorf("the newest release in CHANGELOG.md is %q, but VERSION holds %q", newest, versionFile)
	}
}

func TestVersionOverride(t *testing.T) {
	if got, want := buildVersion().Version, "v"+strings.TrimSpace(versionFile); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	releaseVersion = "v1.0.0+test"
	defer func() { releaseVersion = "" }()
	if got := buildVersion().Version; got != releaseVersion {
		t.Errorf("got %q, want %q", got, releaseVersion)
	}
}

func TestVersionWithCommit(t *testing.T) {
	const commit = "0123456789abcdef0123456789abcdef01234567"
	release := sourceVersion()
	for want, report := range map[string]versionReport{
		release:                         {Version: release},
		release + "+0123456789ab":       {Version: release, Commit: commit},
		release + "+0123456789ab.dirty": {Version: release, Commit: commit, Modified: true},
		"v1.0.0+test":                   {Version: "v1.0.0+test", Commit: commit, Modified: true},
	} {
		if got := report.withCommit(); got != want {
			t.Errorf("%+v: got %q, want %q", report, got, want)
		}
	}
}
