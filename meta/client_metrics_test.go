package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"
)

func subscribeAll(name string) AlterMetricsSubscription {
	return AlterMetricsSubscription{name, true, []ConfigChange{{Name: "metrics", Op: ConfigAppend, Value: "*"}}}
}

func TestSubscriptionFixture(t *testing.T) {
	c, command := newCluster(t, 1), subscribeAll("all")
	c.must(RaiseLevel{Level: LevelMax})
	c.must(command)
	var section encoder
	encodeSubscriptions(&section, c.image)
	frame := AppendCommand(nil, command)
	if want, err := os.ReadFile("testdata/client-metrics-8.hex"); err != nil || fmt.Sprintf("%x\n%x\n", frame, section.dst) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x\n%x", err, frame, section.dst)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
	if stored, err := DecodeImage(AppendImage(nil, c.image)); err != nil || !reflect.DeepEqual(stored.subscriptions, c.image.subscriptions) {
		t.Errorf("the snapshot lost the subscription: %v", err)
	}
}

func TestSubscriptionsAreBounded(t *testing.T) {
	c := newCluster(t, 1)
	if needed, _ := (AlterMetricsSubscription{Name: "absent"}).Check(c.image); needed {
		t.Error("an empty change would raise the feature level")
	}
	c.must(RaiseLevel{Level: LevelMax})
	for n := range metricsSubscriptionsMax {
		c.must(subscribeAll(fmt.Sprint(n)))
	}
	if _, err := c.apply(subscribeAll("more")); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("above the limit: %v", err)
	}
	c.must(AlterMetricsSubscription{Name: "0", Replace: true})
	c.must(subscribeAll("more"))
}
