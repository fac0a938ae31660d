package server

import (
	"fmt"
	"strings"
	"testing"
)

func TestKafkaValuesAreTranslated(t *testing.T) {
	t.Chdir(t.TempDir())
	const classes = "org.apache.kafka.coordinator.group.assignor."
	for text, want := range map[string]string{
		"log.cleaner.backoff.ms=0":  "backoff.ms:1]",
		"log.cleaner.backoff.ms=-1": "error: ",
		"group.consumer.assignors=" + classes + "RangeAssignor," + classes + "UniformAssignor": "assignors:range,uniform]",
		"group.consumer.assignors=com.example.RangeAssignor":                                   "error: ",
		"process.roles=controller":                                                             "must list the controllers",
		"process.roles=":                                                                       "is not broker, controller or",
	} {
		requireParts(t, loadSources(t, "a.properties", text, ""), want)
	}
}

func TestBrokerRoleNeedsOtherVoters(t *testing.T) {
	const rejected = "process.roles: "
	for text, want := range map[string]string{
		"controller.quorum.voters=2@b:9093":                 "<nil>",
		"controller.quorum.bootstrap.servers=b:9093,c:9093": "<nil>",
		"process.roles=broker,controller":                   "<nil>",
		"":                                                  rejected,
		"peer-addr=127.0.0.1:9093":                          rejected,
		"peers=1@a:9093,2@b:9093":                           rejected,
		"peers=a:9093,b:9093 peer-addr=a:9093":              rejected,
	} {
		_, err := Sources{Overrides: strings.Fields("node.id=1 process.roles=broker " + text)}.Load()
		requireParts(t, fmt.Sprint(text, ": ", err), want)
	}
}
