package broker_test

import (
	"testing"
	"time"

	"ringlog/meta"
)

func TestQueueSkipsNothingByATimeThatIsNotAgreed(t *testing.T) {
	withQueue(t, []string{"share.auto.offset.reset=by_duration:PT10S"}, func(q queueRig) {
		q.produce("old")
		pass(20 * time.Second)
		q.produce("recent")
		q.nodes[1].expiryPaused.Store(true)
		q.worker(1).expect(0, "0-1#1")
	})
}

func TestPeerSettingsReachOpenTopicsAndProducers(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		n := c.nodes[1]
		c.check(n.SetPeerSettings(map[int32]meta.RetentionSettings{2: {"log.cleanup.policy": "compact", "producer.id.expiration.ms": "99999999"}}))
		if !n.topic("orders").Config.DeleteHeld || n.ProducerExpirationMillis() != 99999999 {
			t.Errorf("%+v, producers expire after %d ms", n.topic("orders").Config, n.ProducerExpirationMillis())
		}
		_, err := n.AlterConfigs(c.Context(), []meta.ConfigAlteration{{Scope: meta.ConfigOfBroker, Broker: 2, Changes: []meta.ConfigChange{{Name: "log.retention.ms", Value: "-1"}}}}, false)
		c.check(err)
		if settle(); n.topic("orders").Config.RetentionMillis != -1 {
			t.Errorf("another broker's dynamic retention does not apply: %+v", n.topic("orders").Config)
		}
	})
}
