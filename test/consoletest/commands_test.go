package consoletest

import (
	"strings"
	"testing"
)

func TestFormsShowWorkingCommands(t *testing.T) {
	t.Parallel()
	b, s := startBrowser(t), startSecured(t)
	expect := func(line, want string) {
		t.Helper()
		if got := s.shell(line); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q:\n%s", line, want, got)
		}
	}
	b.logIn(s.ui(""), "admin")
	b.open(s.ui("create-topic"))
	b.fill("topic", "-made", "partitions", "2", "replicas", "1", "config", "retention.ms=2d\nsegment.ms=1d")
	s.shell(b.command("segment.ms"))
	expect("ringlog topic describe -- -made", "172800000")

	b.open(s.ui("alter-topic?topic=-made"))
	b.fill("partitions", "3", "config", "retention.ms=3d\nsegment.ms=")
	s.shell(b.command("--unset segment.ms"))
	expect("ringlog topic describe -- -made", "259200000")

	s.shell("echo job | ringlog produce -p 2 -- -made; ringlog group reset \"it's\" --topic=-made --to start --execute")
	b.open(s.ui("reset-offsets?group=it's&to=end"))
	s.shell(b.command("group reset"))
	expect("ringlog group export \"it's\"", "-made,2,1")

	b.open(s.ui("delete-topic?topic=-made"))
	s.shell(b.command("topic delete"))
	b.open(s.ui("create-topic?topic=-made"))
	b.click("Create topic")
	b.expect("The topic was created", "ringlog topic create -- -made")
	b.sound()
}
