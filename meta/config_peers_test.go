package meta

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestTheSettingThatKeepsDataLongestApplies(t *testing.T) {
	resolve := func(own, peer map[string]string) *Defaults {
		d, err := NewDefaults(own)
		if err != nil {
			t.Fatal(err)
		}
		return d.WithPeers(map[int32]RetentionSettings{2: peer}).WithDynamic(NewImage(), 1)
	}
	tiered := &Topic{Configs: map[string]string{remoteStorageEnable: "true"}}
	usual := resolve(nil, nil)
	for setting, held := range map[string]string{
		"log.retention.minutes=1":            "retention.ms",
		"log.retention.bytes=1":              "retention.bytes",
		"log.local.retention.ms=1":           "local.retention.ms",
		"log.local.retention.bytes=1":        "local.retention.bytes",
		"log.cleaner.delete.retention.ms=1":  "delete.retention.ms",
		"ringlog.retention.strict=true":      "ringlog.retention.strict",
		"ringlog.retention.timestamp=record": "ringlog.retention.timestamp",
		"offsets.retention.minutes=1":        "offsets.retention.minutes",
		"producer.id.expiration.ms=1":        "producer.id.expiration.ms",
		"transactional.id.expiration.ms=1":   "transactional.id.expiration.ms",
	} {
		name, value, _ := strings.Cut(setting, "=")
		short, long := resolve(map[string]string{name: value}, nil), resolve(nil, map[string]string{name: value})
		for _, d := range []*Defaults{short, long} {
			if d.Topic(tiered) != usual.Topic(tiered) || slices.ContainsFunc(expirySettings, func(s string) bool { return d.Expiry(s) != usual.Expiry(s) }) {
				t.Errorf("%s on one broker has an effect: %+v", setting, d.Topic(tiered))
			}
		}
		if !maps.Equal(short.HeldSettings(), map[string]int32{held: 2}) || len(long.HeldSettings()) > 0 || short.RetentionSettings()[name] != value {
			t.Errorf("%s: %v and %v are held", setting, short.HeldSettings(), long.HeldSettings())
		}
	}

	d := resolve(map[string]string{"log.cleanup.policy": "compact,delete"},
		map[string]string{"log.cleanup.policy": "", "log.retention.ms": "-1", "log.cleaner.min.compaction.lag.ms": "9", "log.retention.bytes": "of a later release"})
	if c := d.Topic(&Topic{}); !c.CompactHeld || !c.DeleteHeld || c.RetentionMillis != -1 || c.CompactionLagMinMillis != 9 {
		t.Errorf("%+v", c)
	}
	if c := d.Topic(&Topic{Configs: map[string]string{"cleanup.policy": "delete", "retention.ms": "5"}}); c.DeleteHeld || c.RetentionMillis != 5 {
		t.Errorf("a topic's own settings do not apply: %+v", c)
	}
	strict := &Topic{Configs: map[string]string{"ringlog.retention.strict": "true"}}
	if c := resolve(map[string]string{"log.retention.check.interval.ms": "604800000"}, nil).Topic(strict); c != usual.Topic(strict) {
		t.Errorf("one broker's check interval shortens strict retention to %d ms", c.Keep().RetentionMillis)
	}
}

func TestOverdueOffsetsStayUnlessEveryBrokerSetsTheirRetention(t *testing.T) {
	set := map[string]string{offsetsRetention: "10080"} // the value of the default
	for _, c := range []struct {
		own, peer   map[string]string
		keeps, held bool
	}{{nil, nil, true, false}, {nil, set, true, false}, {set, nil, true, true}, {set, set, false, false}} {
		d, err := NewDefaults(c.own)
		if err != nil {
			t.Fatal(err)
		}
		d = d.WithPeers(map[int32]RetentionSettings{2: c.peer}).WithDynamic(NewImage(), 1)
		if d.KeepsOverdueOffsets() != c.keeps || len(d.HeldSettings()) > 0 != c.held {
			t.Errorf("%+v: keeps %v, and holds %v", c, d.KeepsOverdueOffsets(), d.HeldSettings())
		}
	}
}
