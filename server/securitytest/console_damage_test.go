package securitytest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/gaps"
	"ringlog/internal/adminwire"
	"ringlog/server"
)

func TestConsoleNamesDamagedTopicsOnlyToThoseWhoMayDescribeThem(t *testing.T) {
	t.Parallel()
	f := start(t)
	must(kadm.NewClient(f.admin).CreateTopic(f.ctx, 1, 1, map[string]*string{"segment.bytes": new("1048576")}, "merger"))
	for range 4 {
		check(f.admin.ProduceSync(f.ctx, &kgo.Record{Topic: "merger", Value: make([]byte, 600_000)}).FirstErr())
	}
	f.grant(describeRights)
	check(f.server.Shutdown(f.ctx))
	for _, segment := range must(filepath.Glob(f.path("data/logs/*/0*1.log"))) {
		check(os.Remove(segment))
	}
	f.server = must(server.Start(f.ctx, f.config))
	client, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()+"/v1/console/"
	for poll := time.Tick(20 * time.Millisecond); ; <-poll {
		if _, text := f.console(client, "admin", "GET", base+"overview", ""); strings.Contains(text, "topic accept-gap merger") {
			break
		} else if f.ctx.Err() != nil {
			t.Fatalf("a super user sees no remedy: %s", text)
		}
	}
	for _, page := range []string{"overview", "broker"} {
		if _, text := f.console(client, "alice", "GET", base+page, ""); strings.Contains(text, "merger") || !strings.Contains(text, "records-unreadable") {
			t.Errorf("%s names the topic, or omits the problem: %s", page, text)
		}
	}

	alice, request := f.client(f.sasl, f.as("alice")), adminwire.GapRequest{Topic: "merger"}
	check(must(kadm.NewClient(f.client(f.sasl, f.as("admin"))).CreateACLs(f.ctx,
		kadm.NewACLs().Allow("User:alice").Topics("merger").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead, kadm.OpWrite)))[0].Err)
	if _, err := gaps.Accept(f.ctx, alice, request, time.Minute); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a gap was accepted without the right to delete: %v", err)
	}
}
