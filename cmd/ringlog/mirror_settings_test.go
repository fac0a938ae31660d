package main

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/meta"
	"ringlog/server/servertest"
)

func TestMirroredSettingsChangeOnlyAtTheSource(t *testing.T) {
	t.Parallel()
	source := newSettingsSite(t, servertest.Options{})
	s := newSettingsSite(t, servertest.Options{Settings: map[string]string{"admin-addr": "127.0.0.1:0"}})
	source.do("topic create orders --set retention.ms=1d --set errors.deadletterqueue.group.enable=true")
	s.do("mirror create east --topics orders --interval 200ms --source " + source.KafkaAddrs()[0])
	for !strings.Contains(s.do("topic list"), "orders") {
	}
	commands := terminal{t, s.script}
	for _, name := range meta.MirroredSettings {
		commands.expect("topic alter orders --unset "+name, "", exitRefused, "change it at the source")
	}
	commands.expect("config set topic orders retention.ms=-1", "", exitRefused, "change it at the source")

	response, err := http.PostForm(fmt.Sprint("http://", s.Server(1).AdminAddr(), "/v1/console/alter-topic"), url.Values{"topic": {"orders"}, "config": {"retention.ms=-1"}})
	if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusConflict {
		t.Errorf("the console: %v, %v", response, err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.KafkaAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	replaced, err := kadm.NewClient(client).AlterTopicConfigsState(t.Context(), []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("1")}}, "orders")
	if err != nil || replaced[0].Err != kerr.PolicyViolation {
		t.Errorf("replacing the whole configuration: %v, %v", replaced, err)
	}

	s.do("topic alter orders --set retention.ms=1d --set min.insync.replicas=1")
	source.do("topic alter orders --set retention.ms=2d")
	for !strings.Contains(s.do("config get topic orders retention.ms"), "=172800000") {
	}
	s.do("mirror promote east")
	s.do("topic alter orders --set retention.ms=-1")
}
