package mirror

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCopyOfADeadLetterTopicIsOneToo(t *testing.T) {
	for atSource, want := range map[string]string{"true": "true", "false": ""} {
		settings, _, err := settingsOf([]kmsg.DescribeConfigsResponseResourceConfig{{Name: "cleanup.policy", Value: new("delete")},
			{Name: "retention.ms", Value: new("-1")}, {Name: "retention.bytes", Value: new("-1")}, {Name: letterSetting, Value: &atSource}})
		if err != nil || settings[letterSetting] != want {
			t.Errorf("%s at the source: %v, %v", atSource, settings, err)
		}
	}
}
