package securitytest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/queueadmin"
	"ringlog/group/redrive"
	"ringlog/group/share"
)

func TestRedriveACLsInConsoleAndCommand(t *testing.T) {
	t.Parallel()
	f, letters := start(t), "dlq.letters"
	admin := kadm.NewClient(f.admin)
	must(admin.CreateTopic(f.ctx, 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, letters))
	must(f.admin.Request(f.ctx, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "errors.deadletterqueue.topic.name", Value: &letters}},
	}}}))
	letter := &kgo.Record{Topic: letters}
	for header, value := range map[string]string{share.HeaderGroup: name, share.HeaderTopic: name, share.HeaderPartition: "0", share.HeaderOffset: "0"} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: header, Value: []byte(value)})
	}
	check(f.admin.ProduceSync(f.ctx, &kgo.Record{}, letter).FirstErr())
	var finished kadm.Offsets
	finished.AddOffset(name, 0, 1, -1)

	const onPosition, onLetters = 1, 3 // in needed
	needed := []kmsg.CreateACLsRequestCreation{
		{ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: name}, {ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: redrive.PositionGroup(name)},
		{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name}, {ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: letters},
	}
	for lacking := range len(needed) + 1 {
		if lacking > 0 { // drops the marks
			must(f.admin.Request(f.ctx, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: name, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: name}}}))
		}
		check(must(admin.AlterShareGroupOffsets(f.ctx, name, finished)).Error())
		f.grant(nil)
		for i, acl := range needed {
			acl.Principal, acl.Host, acl.ResourcePatternType, acl.PermissionType = "User:alice", "*", kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLPermissionTypeAllow
			if acl.Operation = kmsg.ACLOperationRead; i == lacking {
				acl.Operation = kmsg.ACLOperationDescribe
			}
			must(f.admin.Request(f.ctx, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl}}))
		}
		granted := lacking == len(needed)
		command := func(execute bool) error {
			job := &redrive.Job{Group: name, DeadLetterTopic: letters, Execute: execute, Again: true, Patience: time.Minute}
			return queueadmin.Redrive(f.ctx, f.client(f.sasl, f.as("alice")), job, "")
		}
		wantDenial := func(what string, denied bool, err error) {
			if (err != nil) != denied || denied && !strings.Contains(err.Error(), "AUTHORIZATION_FAILED") {
				t.Errorf("%s without ACL %d: %v", what, lacking, err)
			}
		}
		wantDenial("a dry run", lacking == onLetters, command(false))

		status, text := f.console(consoleClient(t, f.tls()), "alice", "POST", "https://"+f.server.AdminAddr().String()+"/v1/console/redrive", "group=payroll&source=payroll:0:0")
		want := http.StatusForbidden
		if granted || lacking == onPosition {
			want = http.StatusOK
		}
		saved, _ := must(admin.FetchOffsets(f.ctx, redrive.PositionGroup(name))).Lookup(letters, 0)
		if status != want || strings.Contains(text, letters) || (saved.At == 1) != granted {
			t.Errorf("the console without ACL %d: %d %s, position %d", lacking, status, text, saved.At)
		}
		wantDenial("the command", !granted, command(true))
	}
}
