package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBadReportNamesKeyAndLine(t *testing.T) {
	const good = `{"kind": "run",
"runs": [{"seconds": 1, "notes": ["a", "b"]}, {
"seconds": 2,
"workload": {"duration": "2s"},
"produce": {"records": 7,
"histogram": ""}}]}`
	for _, test := range []struct{ old, new, want string }{
		{`7`, `"7"`, ":5: runs[1].produce.records: unexpected string"},
		{`7`, `[7]`, ":5: runs[1].produce.records: unexpected array"},
		{`7`, `-7`, ":5: runs[1].produce.records: must not be negative"},
		{`7`, `seven`, ":5: runs[1].produce.records: not a JSON report"},
		{`"b"`, `1`, ":2: runs[0].notes[1]: unexpected number"},
		{`2s`, `soon`, ":4: runs[1].workload.duration: "},
		{`"seconds": 2,`, ``, ":2: runs[1].seconds: must be positive"},
		{`""`, `"AAAA"`, ":6: runs[1].produce.histogram: is not"},
		{`"}}]}`, ``, ":6: runs[1].produce.histogram: not a JSON report"},
		{`"run"`, `"produce"`, ":1: kind: "},
		{good, ``, ":1: not a JSON report"},
		{good, `[]`, ":1: unexpected array"},
	} {
		path := filepath.Join(t.TempDir(), "report.json")
		if err := os.WriteFile(path, []byte(strings.Replace(good, test.old, test.new, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadReport(path); err == nil || !strings.HasPrefix(err.Error(), path+test.want) {
			t.Errorf("%v, want %s", err, test.want)
		}
	}
}
