package securitytest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/queueadmin"
	"ringlog/group/queuetag"
	"ringlog/group/redrive"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

func TestDeadJobsNeedReadOnTheirQueueAndSource(t *testing.T) {
	t.Parallel()
	f := start(t)
	check(f.admin.ProduceSync(f.ctx, &kgo.Record{}, &kgo.Record{}).FirstErr())
	c := f.openQueue()
	defer c.Close()
	for offset := range int64(2) {
		for len(c.acquire().Deliveries) == 0 {
			check(f.ctx.Err())
		}
		c.call(wire.KindAcknowledge, &wire.Acknowledge{Group: name, Records: []wire.Ack{{Partition: c.partition, Offset: offset, Outcome: wire.Reject, Reason: "salary"}}}, new(wire.Acknowledged))
	}

	for _, granted := range []rights{{group: meta.OpDelete}, {group: meta.OpDelete, topic: meta.OpDescribe}} {
		f.grant(granted)
		_, text := f.console(consoleClient(t, f.tls()), "alice", "GET", "https://"+f.server.AdminAddr().String()+"/ui/delete-group", "group=payroll&queue=true")
		if strings.Contains(text, "has jobs") != (granted[topic] == meta.OpDescribe) {
			t.Errorf("with %v, the form for the queue's deletion is %s", granted, text)
		}
	}

	for _, granted := range []rights{{group: meta.OpRead, topic: meta.OpDescribe}, {group: meta.OpDescribe, topic: meta.OpRead}, {group: meta.OpRead, topic: meta.OpRead}} {
		f.grant(granted)
		alice, allowed := f.client(f.sasl, f.as("alice")), granted[group] == granted[topic]
		q := must(queueadmin.DescribeBacklog(f.ctx, alice, name))

		export := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: name}}}
		queuetag.Set(&export.Groups[0].UnknownTags, queuetag.Export{})
		exported, _ := queuetag.Get[queuetag.Exported](&must(export.RequestWith(f.ctx, alice)).Groups[0].Topics[0].UnknownTags)
		if (len(exported[0].DeadPages) > 0) != (granted[topic] == meta.OpRead) {
			t.Errorf("with %v, a mirror gets %+v", granted, exported)
		}

		browser, page := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()+"/v1/console/redrive"
		if _, text := f.console(browser, "alice", "GET", page, "group=payroll"); strings.Contains(text, "salary") != allowed {
			t.Errorf("with %v, the console lists %s", granted, text)
		}
		if status, text := f.console(browser, "alice", "POST", page, "group=payroll&source=payroll:0:0"); (status == http.StatusOK) != allowed {
			t.Errorf("with %v, the console re-drives: %d %s", granted, status, text)
		}

		for _, execute := range []bool{false, true} {
			job := &redrive.Job{Group: name, Execute: execute, Patience: time.Minute}
			err := queueadmin.RedriveKept(f.ctx, alice, job, q, nil)
			if (err == nil) != allowed || (job.Redriven == 1) != allowed || !allowed && len(job.DeadJobs) > 0 {
				t.Errorf("with %v, the command returns %+v, %v", granted, job, err)
			}
		}
	}
}
