package securitytest

import (
	"encoding/binary"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/stalladmin"
	"ringlog/internal/base/stalls"
)

func TestStallsHideTopicsAndClientsWithoutDescribe(t *testing.T) {
	t.Parallel()
	const topic, clientID = "unlisted", "<b>covert"
	f := start(t)
	must(kadm.NewClient(f.admin).CreateTopic(f.ctx, 1, 1, nil, topic))
	f.grant(describeRights)
	web, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()
	clients := map[string]*kgo.Client{"admin": f.admin, "alice": f.client(f.sasl, f.as("alice"))}
	gather := func(user string) string {
		return string(must(json.Marshal(must(stalladmin.Gather(f.ctx, clients[user], stalls.Query{Window: time.Hour, Limit: 10}, time.Minute)))))
	}
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 60_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batchOf(nil)}}}}}, 1)
	for conn := must(f.dial(f.sasl, f.as("admin"))); !strings.Contains(gather("admin"), `"client-socket","meaning"`); { // until it is a main cause
		must(conn.Write(frame[:20]))
		<-time.After(stalls.Delay) // makes the request slow
		must(conn.Write(frame[20:]))
		var length uint32
		check(binary.Read(conn, binary.BigEndian, &length))
		must(io.CopyN(io.Discard, conn, int64(length)))
	}
	for user := range clients {
		_, page := f.console(web, user, "GET", base+"/ui/latency", "")
		_, data := f.console(web, user, "GET", base+"/v1/console/latency", "")
		for source, text := range map[string]string{"the command": gather(user), "the page": page, "its JSON": data} {
			if want := user == "admin"; !strings.Contains(text, "client-socket") || strings.Contains(text, topic) != want || strings.Contains(text, "covert") != want {
				t.Errorf("for %s, %s is %s", user, source, text)
			}
		}
		if strings.Contains(page, clientID) {
			t.Errorf("for %s, the client id is markup", user)
		}
	}
	_, metrics := f.console(web, "admin", "GET", base+"/metrics", "")
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, "ringlog_stall_") && (strings.Contains(line, topic) || strings.Contains(line, "covert")) {
			t.Errorf("a metric is %s", line)
		}
	}
}
