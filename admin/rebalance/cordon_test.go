package rebalance

import (
	"cmp"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCordonKeepsPaths(t *testing.T) {
	has := func(value string, source kmsg.ConfigSource) []kadm.Config {
		return []kadm.Config{{Key: cordonSetting, Value: &value, Source: source}}
	}
	const dynamic = kmsg.ConfigSourceDynamicBrokerConfig
	for i, c := range []struct {
		configs  []kadm.Config
		cordoned bool
		op       kmsg.IncrementalAlterConfigOp
		value    string
	}{
		{has("/a", dynamic), true, kmsg.IncrementalAlterConfigOpSet, "/a,*"},
		{has("/a,*", dynamic), false, kmsg.IncrementalAlterConfigOpSet, "/a"},
		{has("*", dynamic), false, kmsg.IncrementalAlterConfigOpDelete, ""},
		{has("/a", kmsg.ConfigSourceStaticBrokerConfig), true, kmsg.IncrementalAlterConfigOpSet, "*"},
		{nil, true, kmsg.IncrementalAlterConfigOpAppend, "*"},
		{nil, false, kmsg.IncrementalAlterConfigOpSubtract, "*"},
	} {
		got := cordonChange(1, c.configs, c.cordoned).Configs[0]
		if value := *cmp.Or(got.Value, new("")); got.Op != c.op || value != c.value {
			t.Errorf("case %d: %v %q, want %v %q", i, got.Op, value, c.op, c.value)
		}
	}
}
