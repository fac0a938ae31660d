package securitytest

import (
	"errors"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/clientauth"
	"ringlog/internal/ringlogtest"
)

func TestQuotaRespondsThenMutes(t *testing.T) {
	f := start(t, "allow.everyone.if.no.acl.found=true")
	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("x")).FirstErr())
	for _, row := range []struct {
		key     string
		request kmsg.Request
	}{
		{"producer_byte_rate", f.request(kmsg.Produce, 9)}, {"consumer_byte_rate", f.request(kmsg.Fetch, 4)},
		{"controller_mutation_rate", f.request(kmsg.CreateTopics, 6)}, {"request_percentage", f.request(kmsg.Metadata, 9)},
	} {
		f.setQuota("user", "ANONYMOUS", row.key, 1e-9)
		conn := must(f.dial(f.open, clientauth.Config{}))
		if text := responseText(conn, row.request); !regexp.MustCompile(`"ThrottleMillis":[1-9]`).MatchString(text) {
			t.Errorf("%s: %s", row.key, text)
		}
		check(conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond)))
		if _, err := ringlogtest.Exchange[kmsg.Response](conn, new(kmsg.ApiVersionsRequest)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: the connection is not muted: %v", row.key, err)
		}
	}
	f.setQuota("ip", "127.0.0.1", "connection_creation_rate", 1e-9)
	must(f.dial(f.open, clientauth.Config{}))
	if _, err := ringlogtest.Exchange[kmsg.Response](must(f.dial(f.open, clientauth.Config{})), new(kmsg.ApiVersionsRequest)); err == nil {
		t.Error("a connection above the rate was served")
	}
}
