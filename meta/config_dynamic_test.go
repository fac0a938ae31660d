package meta

import (
	"errors"
	"strings"
	"testing"
)

// kafkaDynamic is DynamicBrokerConfig.ALL_DYNAMIC_CONFIGS of Kafka 4.4 without kafkaDynamicListeners.
// Names without a value take 1000000000.
const kafkaDynamic = `background.threads compression.gzip.level=5 compression.lz4.level=5 compression.type=zstd compression.zstd.level=5
config.providers=env cordoned.log.dirs=* errors.deadletterqueue.auto.create.topics.enable=true errors.deadletterqueue.topic.name.prefix
follower.fetch.last.tiered.offset.enable=true follower.replication.throttled.rate group.consumer.assignment.interval.ms=0
group.consumer.assignor.offload.enable=true group.coordinator.cached.buffer.max.bytes group.share.assignment.interval.ms
group.share.assignor.offload.enable=true group.streams.assignment.interval.ms group.streams.assignor.offload.enable=true
leader.replication.throttled.rate log.cleaner.backoff.ms=0 log.cleaner.dedupe.buffer.size log.cleaner.delete.retention.ms
log.cleaner.io.buffer.load.factor=0.8 log.cleaner.io.buffer.size log.cleaner.io.max.bytes.per.second log.cleaner.max.compaction.lag.ms
log.cleaner.min.cleanable.ratio=0.1 log.cleaner.min.compaction.lag.ms log.cleaner.threads log.cleanup.policy=compact
log.flush.interval.messages log.flush.interval.ms log.index.interval.bytes log.index.size.max.bytes log.local.retention.bytes
log.local.retention.ms log.message.timestamp.after.max.ms log.message.timestamp.before.max.ms log.message.timestamp.type=LogAppendTime
log.preallocate=true log.remote.copy.lag.bytes log.remote.copy.lag.ms log.retention.bytes log.retention.ms log.roll.jitter.ms log.roll.ms
log.segment.bytes log.segment.delete.delay.ms max.connection.creation.rate=2147483647 max.connections max.connections.per.ip
max.connections.per.ip.overrides=10.0.0.1:5 max.decompressed.message.bytes message.max.bytes metric.reporters min.insync.replicas=2
num.io.threads num.network.threads num.recovery.threads.per.data.dir num.replica.fetchers producer.id.expiration.ms
remote.fetch.max.wait.ms remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes
remote.log.manager.copier.thread.pool.size remote.log.manager.copy.max.bytes.per.second remote.log.manager.expiration.thread.pool.size
remote.log.manager.fetch.max.bytes.per.second remote.log.manager.follower.thread.pool.size remote.log.reader.threads
replica.alter.log.dirs.io.max.bytes.per.second share.coordinator.cached.buffer.max.bytes transaction.partition.verification.enable=true
unclean.leader.election.enable=true`

// kafkaDynamicListeners has the listener settings of that list by a part of their error, which is empty if they are accepted.
var kafkaDynamicListeners = map[string]string{
	"": `sasl.kerberos.kinit.cmd sasl.kerberos.min.time.before.relogin=58000 sasl.kerberos.ticket.renew.jitter=0.1
		sasl.kerberos.ticket.renew.window.factor=0.5 sasl.login.refresh.buffer.seconds=5 sasl.login.refresh.min.period.seconds=5
		sasl.login.refresh.window.factor=0.5 sasl.login.refresh.window.jitter=0.1 sasl.mechanism.inter.broker.protocol=PLAIN
		ssl.keymanager.algorithm=PKIX ssl.trustmanager.algorithm=PKIX ssl.protocol=TLSv1.3`,
	staticReason: `listeners listener.security.protocol.map sasl.enabled.mechanisms sasl.jaas.config sasl.kerberos.principal.to.local.rules
		sasl.kerberos.service.name ssl.cipher.suites ssl.client.auth ssl.enabled.protocols ssl.endpoint.identification.algorithm`,
	keyStoreReason:  "ssl.key.password ssl.keystore.location ssl.keystore.password ssl.keystore.type",
	pemReason:       "ssl.keystore.certificate.chain ssl.keystore.key",
	trustReason:     "ssl.truststore.certificates ssl.truststore.location ssl.truststore.password ssl.truststore.type",
	providerReason:  "ssl.engine.factory.class ssl.provider ssl.secure.random.implementation",
	"mapping.rules": "principal.builder.class",
}

func TestKafkasDynamicListenerSettings(t *testing.T) {
	old := &Image{members: []Member{{ID: 1, PeerAddress: "a:1"}}, level: FeatureIgnoredSettings.Level() - 1}
	defaults, _ := NewDefaults(nil)
	for want, settings := range kafkaDynamicListeners {
		for setting := range strings.FieldsSeq(settings) {
			for _, prefix := range []string{"", "listener.name.a.", "listener.name.a.gssapi."} {
				a := setOnBroker(EveryBroker, prefix+setting)
				if err := NewImage().CheckAlteration(a); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
					t.Errorf("%s: got %v, want %q", prefix+setting, err, want)
				}
				if want != "" {
					continue
				}
				if err := old.CheckAlteration(a); !errors.Is(err, ErrNotFinalized) {
					t.Errorf("%s before the upgrade is finalized: %v", prefix+setting, err)
				}
				stored := &Image{brokerConfigs: []*BrokerConfigs{{ID: EveryBroker, Configs: a.changed(nil)}}}
				if values := defaults.WithDynamic(stored, 1).DescribeInert(); len(values) != 1 || values[0].Key.Name != a.Changes[0].Name {
					t.Errorf("%s is described as %v", prefix+setting, values)
				}
			}
		}
	}
}

func setOnBroker(broker int32, setting string) *ConfigAlteration {
	name, value, ok := strings.Cut(setting, "=")
	if !ok {
		value = "1000000000"
	}
	return &ConfigAlteration{Scope: ConfigOfBroker, Broker: broker, Changes: []ConfigChange{{Name: name, Value: value}}}
}

func TestKafkasDynamicSettingsAreDynamic(t *testing.T) {
	image := &Image{brokers: []*Broker{{ID: 1}}}
	for setting := range strings.FieldsSeq(kafkaDynamic) {
		name, _, _ := strings.Cut(setting, "=")
		_, effective := BrokerConfigKey(name)
		_, inert := inertConfigs.lookup(name)
		if effective && inert {
			t.Errorf("%s has an effect and is listed as inert", name)
		}
		for _, broker := range []int32{1, EveryBroker} {
			want := ""
			if !effective && !inert {
				want = staticReason
			} else if name == "cordoned.log.dirs" && broker == EveryBroker {
				want = "name a broker"
			}
			err := image.CheckAlteration(setOnBroker(broker, setting))
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s on broker %d: got %v, want %q", setting, broker, err, want)
			}
		}
	}
}

func TestRejectedDynamicSettings(t *testing.T) {
	image := NewImage()
	defaults, _ := NewDefaults(nil)
	for setting, want := range map[string]string{
		"listener.name.a.plain.sasl.jaas.config=secret":   staticReason,
		"transaction.partition.verification.enable=false": "always verified",
		"max.connection.creation.rate=5":                  "connection_creation_rate",
		"log-level=debug":                                 "broker-loggers",
		"num.io.threads=0":                                "at least 1",
		"log.cleaner.backoff.ms=-1":                       "at least 0",
		"group.consumer.assignment.interval.ms=20000":     "group.consumer.max.assignment.interval.ms",
	} {
		a := setOnBroker(EveryBroker, setting)
		err := image.CheckAlteration(a)
		if err == nil {
			err = defaults.CheckBrokerPairs(image, a)
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q", setting, err, want)
		}
	}
}

// A node of the previous release would show such a value and not apply it.
func TestNewDynamicSettingsNeedAFinalizedUpgrade(t *testing.T) {
	for _, setting := range []string{"log.cleaner.backoff.ms", "log.cleaner.dedupe.buffer.size", "log.cleaner.io.max.bytes.per.second",
		"producer.id.expiration.ms", "group.consumer.assignment.interval.ms=0"} {
		image := &Image{members: []Member{{ID: 1, PeerAddress: "a:1"}}}
		if err := image.CheckAlteration(setOnBroker(EveryBroker, setting)); !errors.Is(err, ErrNotFinalized) {
			t.Errorf("%s at level 1: %v", setting, err)
		}
		image.level = LevelRecovery
		if err := image.CheckAlteration(setOnBroker(EveryBroker, setting)); err != nil {
			t.Errorf("%s at level 2: %v", setting, err)
		}
	}
}

// Older releases accept only *.
func TestCordonedPaths(t *testing.T) {
	image := &Image{members: []Member{{ID: 1, PeerAddress: "a:1"}}, brokers: []*Broker{{ID: 1}}}
	check := func(value string) error { return image.CheckAlteration(setOnBroker(1, "cordoned.log.dirs="+value)) }
	if all, paths := check("*"), check("/a,/b"); all != nil || !errors.Is(paths, ErrNotFinalized) {
		t.Errorf("at level 1: %v for * and %v for paths", all, paths)
	}
	image.level = LevelRecovery
	for value, valid := range map[string]bool{"": true, "*": true, "/a, /b": true, "a": false, "/a,*": true, "/a,": false} {
		if err := check(value); (err == nil) != valid {
			t.Errorf("%q: %v", value, err)
		}
	}
}

func TestCordonsBroker(t *testing.T) {
	for value, want := range map[string]bool{"": false, "*": true, "/a": false, "/a,*": true, "*,*": false} {
		if CordonsBroker(value) != want {
			t.Errorf("%q: want %t", value, want)
		}
	}
}

// Only the node itself can delete its key store settings, so any other must not report success.
func TestDeletingTheKeyStoreOfAnotherNode(t *testing.T) {
	const location = "listener.name.a.ssl.keystore.location"
	level := FeatureKeyStores.Level()
	for _, test := range []struct {
		name     string
		broker   int32
		level    FeatureLevel
		rejected bool
	}{
		{location, 1, level, true},
		{"listener.name.A.ssl.key.password", 1, level, true},
		{location, 1, level - 1, false},
		{location, EveryBroker, level, false},
		{"ssl.keystore.location", 1, level, false},
		{"listener.name.a.ssl.protocol", 1, level, false},
	} {
		image := &Image{brokers: []*Broker{{ID: 1}}, level: test.level}
		err := image.CheckAlteration(&ConfigAlteration{Scope: ConfigOfBroker, Broker: test.broker, Changes: []ConfigChange{{Name: test.name, Op: ConfigDelete}}})
		if errors.Is(err, ErrInvalidConfig) != test.rejected {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
