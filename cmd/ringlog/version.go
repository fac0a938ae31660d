package main

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// versionReport says which build this is; --json prints it as it is.
type versionReport struct {
	Version  string `json:"version"`          // of the release, such as "v0.7.0"
	Commit   string `json:"commit,omitempty"` // empty when built without version control
	Time     string `json:"time,omitempty"`   // of the commit
	Modified bool   `json:"modified"`         // the work tree had changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// versionFile holds the release number. `make dist` reads the same file, and `make docs` copies it to the Helm chart.
//
//go:embed VERSION
var versionFile string

// releaseVersion overrides versionFile. The linker sets it from the Makefile's RELEASE_VERSION.
var releaseVersion string

func sourceVersion() string { return "v" + strings.TrimSpace(versionFile) }

// buildVersion adds what the toolchain wrote into the binary to the release number.
func buildVersion() versionReport {
	report := versionReport{Version: cmp.Or(releaseVersion, sourceVersion()), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return report
	}
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision":
			report.Commit = setting.Value
		case "vcs.time":
			report.Time = setting.Value
		case "vcs.modified":
			report.Modified = setting.Value == "true"
		}
	}
	return report
}

// withCommit is for places that show a build as one word. Many commits share a release number, so it adds the commit
// as build metadata, such as "v0.7.0+0123456789ab.dirty". An overriding version stays as it is.
func (r versionReport) withCommit() string {
	if r.Commit == "" || r.Version != sourceVersion() {
		return r.Version
	}
	version := fmt.Sprintf("%s+%.12s", r.Version, r.Commit)
	if r.Modified {
		version += ".dirty"
	}
	return version
}

// softwareVersion is the version in the form that brokers accept (KIP-511):
// letters and digits, with dots and dashes between them.
func softwareVersion() string {
	version := strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9', r == '.', r == '-':
			return r
		case r == '+':
			return '-'
		}
		return -1
	}, buildVersion().withCommit())
	return strings.Trim(version, ".-")
}

func newVersion(app *application) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print version, commit and toolchain of this binary",
		Example: "  ringlog version --json",
		Args:    exactly(),
		RunE: app.runs(func(context.Context, []string) error {
			report := buildVersion()
			return app.print(report, func() {
				commit := report.Commit
				switch {
				case commit == "":
					commit = "unknown (built without version control)"
				case report.Modified:
					commit += ", with changes"
				}
				fmt.Fprintf(app.output, "ringlog %s\ncommit  %s\ngo      %s %s\n", report.Version, commit, report.Go, report.Platform)
			})
		}),
	}
}
