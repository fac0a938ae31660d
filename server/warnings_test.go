package server

import (
	"os"
	"strings"
	"testing"
)

const (
	providerClass = "org.apache.kafka.common.config.provider."
	withProviders = "\nconfig.providers=env,file\nconfig.providers.env.class=" + providerClass + "EnvVarConfigProvider" +
		"\nconfig.providers.file.class=" + providerClass + "FileConfigProvider\n"
)

// checkSources loads each properties file. A wanted part that starts with "!" must be absent.
func checkSources(t *testing.T, environment string, tests map[string][]string) {
	t.Helper()
	for text, parts := range tests {
		got := loadSources(t, "a.properties", text, environment)
		for _, part := range parts {
			if part, absent := strings.CutPrefix(part, "!"); strings.Contains(got, part) == absent {
				t.Errorf("%q: %q must be present: %t, in:\n%s", text, part, !absent, got)
			}
		}
	}
}

func TestPlaceholders(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("secrets", []byte("password=hunter22\ndays=3d"), 0o600); err != nil {
		t.Fatal(err)
	}
	checkSources(t, "ZONE=z1 ID=7", map[string][]string{
		"broker.rack=${env:ZONE}\nnode.id=${env:ID}" + withProviders: {"broker.rack:z1 node.id:7", "!warning"},
		"log.retention.ms=${file:secrets:days}" + withProviders:      {"ms:259200000]"},
		"broker.rack=${env:ZONE}":                                    {"rack:${env:ZONE}]", "broker.rack severe=true", "does not list"},
		"broker.rack=${env:UNSET}" + withProviders:                   {"rack:${env:UNSET}]", "severe=true", "is not set"},
		"broker.rack=${file:missing:k}" + withProviders:              {"severe=true", "no such file"},
		"broker.rack=${ZONE}" + withProviders:                        {"rack:${ZONE}]", "severe=true"},
		"broker.rack=$ZONE":                                          {"broker.rack severe=false"},
		"broker.rack={{ zone }}":                                     {"broker.rack severe=false"},
		"num.io.threads=${N}":                                        {"num.io.threads severe=false"},
		"node.id=${env:UNSET}" + withProviders:                       {"error: ", "is not set"},
		"ringlog.bootstrap.user=a:x${hunter:22}":                     {"severe=true", "no user is created", "!hunter"},
		"num.partitions=${file:secrets:password}" + withProviders:    {"error: ", "${file:secrets:password}", "!hunter22"},
		"listeners=${file:secrets:password}" + withProviders:         {"error: ", "!hunter22"},
	})
	checkSources(t, "KAFKA_COMPRESSION_TYPE=${file:secrets:password}", map[string][]string{withProviders: {"not applied", "!hunter22"}})
	checkSources(t, "KAFKA_BROKER_RACK=z2", map[string][]string{"broker.rack=${ZONE}": {"rack:z2]", "!warning"}})
	checkSources(t, "ZONE=z1 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://${my_env:ZONE}:7 KAFKA_CONFIG_PROVIDERS=my_env KAFKA_CONFIG_PROVIDERS_MY_ENV_CLASS="+providerClass+"EnvVarConfigProvider",
		map[string][]string{"broker.rack=${my_env:ZONE}": {"rack:z1]", "listeners=PLAINTEXT://:7 "}})
	requireParts(t, loadSources(t, "a.properties", withProviders, "ZONE=z1", "broker.rack=${env:ZONE}"), "rack:z1]")

	if err := os.Mkdir("${env:ZONE}", 0o700); err != nil {
		t.Fatal(err)
	}
	checkSources(t, "ZONE=z1", map[string][]string{"log.dirs=${env:ZONE}" + withProviders: {`dir="${env:ZONE}"`}})
}

func TestCommentAfterAValue(t *testing.T) {
	t.Chdir(t.TempDir())
	checkSources(t, "", map[string][]string{
		"broker.rack=zone-a # hall 2":                          {"rack:zone-a # hall 2]", "broker.rack severe=false", "comment"},
		"broker.rack=zone-a\t// hall 2":                        {"comment"},
		"broker.rack=a\nlog.cleaner.enable=\"true\" # default": {"log.cleaner.enable severe=true", "!error"},
		"broker.rack=zone#a":                                   {"!warning"},
		"log.retention.hours=72 # three days":                  {"hours:72]", "!warning"}, // valid TOML
		"broker.rack=a\nnum.partitions=3 # or six":             {"error: a.properties:2", "lines of their own"},
	})
}

func TestIgnoredSettingsThatMatterAreReported(t *testing.T) {
	t.Chdir(t.TempDir())
	tests := map[string][]string{}
	for _, text := range []string{
		"metadata.log.dir=.", "cordoned.log.dirs=*", "zookeeper.connect=z:2181", "broker.id.generation.enable=true", "port=9192",
		"advertised.host.name=log1", "remote.log.storage.system.enable=true", "remote.log.storage.system.enable=false\nringlog.remote.url=file:///tier",
		"transaction.two.phase.commit.enable=TRUE", "listener.name.a.ssl.provider=BCFIPS", "listener.name.plaintext.max.connections.per.ip=1",
		"controller.quorum.election.timeout.ms=9000\npeer-addr=127.0.0.1:1", "listener.name.other.max.connections=1",

		"listener.name.plaintext.max.connections=-1", "max.connections.per.ip.overrides=host", "log.cleaner.enable=no",
		"connection.failed.authentication.delay.ms=60000", "connection.failed.authentication.delay.ms=1x",
		"group.coordinator.rebalance.protocols=consumer", "transaction.state.log.min.isr=0",
	} {
		name, _, _ := strings.Cut(text, "=")
		tests[text] = []string{"warning " + name + " severe=true"}
	}
	for _, text := range []string{
		"metadata.log.dir=data/meta", "metadata.log.dir=meta", "port=9092\nadvertised.host.name=127.0.0.1", "remote.log.storage.system.enable=false",
		"remote.log.storage.system.enable=true\nringlog.remote.url=file:///tier", "transaction.partition.verification.enable=True",
		"controller.quorum.election.timeout.ms=9000", "ssl.provider=", "listener.name.plaintext.max.connections=5",
		"num.io.threads=8\nsocket.send.buffer.bytes=102400\nshare.coordinator.state.topic.min.isr=1",
	} {
		tests[text] = []string{"!warning", "!error"}
	}
	checkSources(t, "", tests)
}

func TestLoginWarnings(t *testing.T) {
	t.Chdir(t.TempDir())
	const (
		sasl   = "admin-strict=true\nlisteners=SASL_PLAINTEXT://127.0.0.1:1\nsasl.enabled.mechanisms=PLAIN\n"
		option = "KAFKA_OPTS=-Djava.security.auth.login.config="
	)
	for name, entry := range map[string][2]string{
		"server": {"KafkaServer", `user_a="x"`}, "client": {"KafkaClient", `user_a="x"`},
		"nobody": {"KafkaServer", `username="a"`}, "template": {"KafkaServer", `user_a="${{x}}"`},
	} {
		if err := os.WriteFile(name, []byte(entry[0]+" { org.apache.kafka.common.security.plain.PlainLoginModule required "+entry[1]+"; };"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	checkSources(t, "", map[string][]string{
		sasl + `sasl.jaas.config=M required user_a="hunter22" // user_b="y";`: {"sasl.jaas.config severe=false", "semicolon", "!hunter22"},
		sasl + `sasl.jaas.config=M required user_a="x #y"; // z`:              {"!warning"},
	})
	checkSources(t, option+"missing", map[string][]string{sasl: {"severe=true", "missing: no such file"}, "": {"!warning"}})
	checkSources(t, option+"client", map[string][]string{sasl: {"no KafkaServer section"}})
	checkSources(t, option+"server", map[string][]string{
		sasl: {"!warning", "!error", `applied" variables=[KAFKA_OPTS]`},
		sasl + `sasl.jaas.config=M required user_b="y";`: {"the JAAS file takes precedence", "severe=true"},
		sasl + `sasl.jaas.config=M required user_a="x";`: {"!warning"},
	})
	checkSources(t, option+"nobody", map[string][]string{sasl + `sasl.jaas.config=M required user_b="y";`: {"!warning"}})
	checkSources(t, option+"template", map[string][]string{sasl: {"severe=true", "placeholder", "!error"}})
	checkSources(t, `PW=ab"hunter22 GOOD=x`, map[string][]string{
		sasl + `sasl.jaas.config=M required user_a="${env:GOOD}";` + withProviders: {"!warning", "!error"},
		sasl + `sasl.jaas.config=M required user_a="${env:PW}";` + withProviders:   {"error: ", "with the values of its providers", "!hunter22"},
		// These started on release 50a6603.
		sasl + `sasl.jaas.config=M required user_a="x${env:PW}";` + withProviders:    {"with the values of its providers", "cannot log in", "!error", "!hunter22"},
		sasl + `sasl.jaas.config=M required user_a="x${env:UNSET}";` + withProviders: {"severe=true", "cannot log in", "!error"},
	})
}
