package consoletest

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// streamsSite has the group app, whose two members read orders and the topic users, which does not exist yet.
type streamsSite struct {
	*single
	members []*ringlogtest.StreamsMember
}

func startStreamsSite(t *testing.T) *streamsSite {
	s := &streamsSite{single: startSecured(t, "group.streams.initial.rebalance.delay.ms=0", "group.streams.assignment.interval.ms=0",
		"group.streams.num.standby.replicas=1", "ringlog.lag.interval.ms=100")}
	s.shell("ringlog topic create orders -p 4")
	must(t, s.kafka.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"}).FirstErr())
	s.shell("ringlog group reset app --topic orders --to start --execute")
	for _, id := range []string{"a", "<b class=injected>"} {
		s.members = append(s.members, ringlogtest.JoinStreams(t, s.kafka.Broker(1), "app", id, "orders", "users"))
	}
	return s
}

// await sends heartbeats until a text matches every pattern.
func (s *streamsSite) await(text func() string, patterns ...string) {
	s.t.Helper()
	awaitSlowly(s.t, "the group is shown", func() error {
		for range 4 {
			for _, m := range s.members {
				m.Heartbeat()
			}
		}
		got := text()
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(got) {
				return fmt.Errorf("no %s in:\n%.4000s", pattern, got)
			}
		}
		return nil
	})
}

func (s *streamsSite) command(line string) func() string {
	return func() string { return s.shell(line) }
}

func (s *streamsSite) page(user, path string) func() string {
	return func() string {
		text, err := body(http.Get("http://" + user + ":" + testPassword + "@" + s.AdminAddress + path))
		must(s.t, err)
		return string(text)
	}
}

func TestStreamsGroupInCommandsAndConsole(t *testing.T) {
	t.Parallel()
	s := startStreamsSite(t)
	const detail = "/v1/console/group?group=app"
	s.addUser("viewer")
	s.shell("ringlog acl create --allow-principal viewer --operation describe --group app --topic orders")
	expectHidden := func() {
		if text := s.page("viewer", detail)(); strings.Contains(text, "users") || strings.Contains(text, "_tasks") {
			t.Errorf("a user without access to a source topic sees %s", text)
		}
	}
	s.await(s.command("ringlog group list --type streams --state NotReady"), `app +streams`)
	s.await(s.command("ringlog group describe app"), `no tasks are assigned: missing topics: .*users`)
	s.await(s.page("admin", detail), `missing source topics: users`)
	s.await(s.command("ringlog lag app --interval 10ms --json"), `streams-not-ready`)
	s.await(s.page("admin", "/metrics"), `kind="streams-not-ready"\} 1`)
	expectHidden()

	s.shell("ringlog topic create users -p 1")
	s.await(s.command("ringlog group describe app"), `streams, Stable, 2 members.* lag 2`, ` 3 +0_0,0_\d +0_\d,0_\d`, ` 2 +0_\d,0_\d +0_0,0_\d`, `users +0 .* kgo`)
	s.await(s.command("ringlog lag app --interval 10ms"), `app +orders +0 +2 `)
	s.await(s.command("ringlog topic alter users --partitions 2 --dry-run --json"), `"app"`)
	s.await(s.page("admin", detail), `"active_tasks":\s*\[\s*"0_0"`, `"standby_tasks"`)
	s.await(s.page("admin", "/metrics"), `ringlog_group_lag\{group="app",topic="orders"\} 2`, `ringlog_group_members\S* 2`)
	expectHidden()
	s.await(s.command("! ringlog group reset app --to end --execute"), `members`)
	s.await(s.command("! ringlog group delete app"), `members`)

	for _, m := range s.members {
		m.Leave()
	}
	s.members = nil
	s.shell("ringlog group reset app --to end --execute")
	s.await(s.command("ringlog group describe app"), `streams, Empty, 0 members.* lag 0`)
	s.await(s.command("ringlog group delete app; ringlog group list --json"), `\[\]`)
}

func TestStreamsGroupPage(t *testing.T) {
	testenv.SoakOnly(t)
	b, s := startBrowser(t), startStreamsSite(t)
	b.logIn(s.ui(""), "admin")
	b.resize(1280, 1300)
	b.visit(s.ui("group?group=app"), "No tasks are assigned: missing source topics: users")
	b.sound()
	s.shell("ringlog topic create users -p 1")
	s.await(s.command("ringlog group describe app"), "Stable")
	b.visit(s.ui("group?group=app"), "streams protocol", "0_3")
	b.sound()
}
