package clusterstatus

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker that is added with a longer list of peers derives 3, and behaves like those that show 1.
func TestUnsetReplicationFactorIsNotCompared(t *testing.T) {
	const name = "default.replication.factor"
	for source, want := range map[kmsg.ConfigSource]string{kmsg.ConfigSourceDefaultConfig: "", kmsg.ConfigSourceStaticBrokerConfig: "1"} {
		if got := effectiveSettings([]kmsg.DescribeConfigsResponseResourceConfig{{Name: name, Value: new("1"), Source: source}})[name]; got != want {
			t.Errorf("source %v gives %q, want %q", source, got, want)
		}
	}
}
