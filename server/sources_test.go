package server

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/server/internal/nodedir"
)

// loadSources loads a configuration and returns it as text, followed by what startup would log.
func loadSources(t *testing.T, file, text, environment string, overrides ...string) string {
	t.Helper()
	if file != "" {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Sources{File: file, Environment: strings.Fields(environment), Overrides: overrides}.Load()
	if err != nil {
		return "error: " + err.Error()
	}
	var log strings.Builder
	for _, w := range c.Warnings(t.Context()) {
		fmt.Fprintf(&log, "warning %s severe=%t: %s; %s; %s\n", w.Setting, w.Severe, w.Problem, w.Consequence, w.Remedy)
	}
	c.notes.log(slog.New(slog.NewTextHandler(&log, nil)))
	return fmt.Sprintf("dir=%q listeners=%s memory=%d journal=%d %v\n%s", c.DataDir, c.KafkaAddr, c.MemoryBytes, c.JournalBytes, c.Broker, &log)
}

func requireParts(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("missing %q in:\n%s", part, got)
		}
	}
}

func TestConfigurationFileSyntax(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, test := range [][3]string{
		{"a.toml", `"ringlog.retention.strict" = "true "`, "strict:true]"},
		{"a.toml", `"node.id" = "1 "`, "node.id:1]"},
		{"a.toml", `log.dirs = "a/log,b/log"`, `dir="a/log"`},
		{"a.toml", `log.dirs = "a,b,./a"`, "error: data-dir: a and ./a are the same directory"},
		{"a.toml", `log.dirs = "a,a/b"`, "error: data-dir: a and a/b are the same directory, or one contains the other"},
		{"a.toml", `log.dirs = "a,~/b"`, "are not interpreted"},
		{"a.toml", `data-dir = ""`, "error: a.toml:1: data-dir: the value is empty"},
		{"a.toml", "\uFEFFnum.partitions = 3\r\n", "num.partitions:3]"},
		{"a.toml", "memory = '512Mi'\njournal-bytes = '48MiB'", "memory=536870912 journal=50331648"},
		{"a.toml", "log.retention.ms = '7d'\nlog.retention.bytes = '10GiB'", "bytes:10737418240 log.retention.ms:604800000]"},
		{"a.toml", `data-dir = "a,b"`, `dir="a,b"`},
		{"a.properties", "connections.max.idle.ms=-1", "idle.ms:3153600000000]"},
		{"a.conf", `data-dir = "x" # TOML under any name`, `dir="x"`},
		{"a.conf", "log.dirs=x \nlog.dir=y", `dir="x"`},
		{"a.properties", "! caf\xe9\nlog.dirs : a\\\n   b", `dir="ab"`},
		{"a.properties", "\xff\xfe" + strings.Join(strings.Split("node.id=7\r\n", ""), "\x00") + "\x00", "node.id:7]"},
		{"a.properties", "num.partitions=1\nnum.partitions=2\nbroker.id=-1", "map[num.partitions:2]"},
		{"a.properties", "zookeeper.connect=z:2181\nnum.io.threads=8", `settings="[num.io.threads zookeeper.connect]"`},
		{"a.properties", "\nlog.retenton.hours=1", `error: a.properties:2: there is no setting "log.retenton.hours"; did you mean log.retention.hours?`},
		{"a.properties", "log.dirs=x # data", "trailing comments"},
		{"a.properties", "authorizer.class.name=org.example.Authorizer", "error: a.properties:1: authorizer.class.name"},
		{"a.properties", "listeners=A://localhost:1\nlistener.security.protocol.map=A:SSL", "error: "},
		{"a.properties", "listener.name.a.ssl.client.auht=required", "error: a.properties:1: there is no setting"},
		{"a.properties", "listener.name.a.num.network.threads=5\nlistener.name.a.ssl.keystore.type=PEM", "have no effect in Ringlog"},
		{"a.properties", "security.inter.broker.protocol=SSL", "error: peer port: security.inter.broker.protocol would have no effect"},
		{"a.properties", "listeners=A://localhost:1", "listener A has no security protocol"},
		{"a.properties", "advertised.listeners=B://localhost:1", "listener B is not in kafka-addr"},
	} {
		requireParts(t, loadSources(t, test[0], test[1], ""), test[2])
	}
}

func TestPrecedenceOfSources(t *testing.T) {
	t.Chdir(t.TempDir())
	for want, environment := range []string{"", "KAFKA_NODE_ID=1", "KAFKA_CFG_NODE_ID=2 KAFKA_NODE_ID=1", "RINGLOG_NODE_ID=3 KAFKA_CFG_NODE_ID=2"} {
		requireParts(t, loadSources(t, "a.properties", "node.id=0", environment), fmt.Sprint("node.id:", want))
		requireParts(t, loadSources(t, "a.properties", "node.id=0", environment, "node-id=9"), "node.id:9")
	}
}

func TestEnvironmentVariables(t *testing.T) {
	t.Chdir(t.TempDir())
	for environment, want := range map[string][]string{
		"KAFKA_LOG_DIRS=shop KAFKA_LOG_RETENTION_HOURS=-1":                             {`dir="shop"`, "hours:-1", "KAFKA_LOG_DIRS KAFKA_LOG_RETENTION_HOURS"},
		"KAFKA_PORT=tcp://10.0.0.1:9092 KAFKA_MEMORY=lots KAFKA_DATA_DIR=x RINGLOG_=1": {`dir="./data"`, "map[]"},
		`KAFKA_OPTS="-Da"=b KAFKA_PASSWORD='x`:                                         {"map[]", "not settings"},
		`KAFKA_LOG_DIRS="a`:                                                            {"starts with a quote"},
		"KAFKA_AUTHORIZER_CLAS_NAME=x":                                                 {"error: ", "did you mean authorizer.class.name"},
		"KAFKA_LISTENER_NAME_A_SSL_CLIENT_AUHT=required":                               {"error: "},
		"KAFKA_SSL_CLIENT_CERT=a KAFKA_SSL_CLIENT_KEY=b KAFKA_SSL_CLIENT_CRT=c":        {"map[]"},
		"KAFKA_LOG_DIRS=a,b":                                                           {`dir="a"`},
		"KAFKA_NUM_PARTITONS=3":                                                        {"WARN", "did you mean num.partitions"},
		"KAFKA_COMPRESSION_TYPE=none":                                                  {"WARN", "map[]"},
		"KAFKA_NUM_PARTITIONS=many":                                                    {"error: KAFKA_NUM_PARTITIONS"},
		"KAFKA_AUTHORIZER_CLASS_NAME=org.example.Authorizer":                           {"error: KAFKA_AUTHORIZER_CLASS_NAME"},
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092":                           {"listeners=PLAINTEXT://:29092 "},
	} {
		requireParts(t, loadSources(t, "", "", environment), want...)
	}
}

func TestVariablesKeepTheDataOfAnUpgradedBroker(t *testing.T) {
	t.Chdir(t.TempDir())
	const risky = "KAFKA_LOG_RETENTION_MS=1ms KAFKA_LOG_RETENTION_BYTES=1 KAFKA_LOG_CLEANUP_POLICY=compact KAFKA_NUM_PARTITIONS=6"
	stop(t, start(t, testConfig(t, "data")))
	requireParts(t, loadSources(t, "", "", risky), "log.retention.ms:1 ")

	old := "format.version=1\ncluster.id=c\nnode.id=1\ndirectory.id=" + strings.Repeat("0", 32) + "\nstate=formatted\n"
	if err := nodedir.WriteFile(filepath.Join("data", nodedir.Properties), old); err != nil {
		t.Fatal(err)
	}
	requireParts(t, loadSources(t, "", "", risky+" KAFKA_LOG_DIRS=new KAFKA_NODE_ID=2"), `dir="./data"`, "map[num.partitions:6]", "KAFKA_LOG_DIRS could abandon")
	requireParts(t, loadSources(t, "", "", "KAFKA_LOG_RETENTION_HOURS=720"), "hours:720")
	requireParts(t, loadSources(t, "", "", "KAFKA_NUM_PARTITIONS=nonsense"), `dir="./data"`, "WARN")
	for _, name := range []string{"KAFKA_LISTENERS", "KAFKA_ADVERTISED_LISTENERS", "RINGLOG_NATIVE_ADDR", "RINGLOG_ADMIN_ADDR"} {
		requireParts(t, loadSources(t, "", "", name+"=PLAINTEXT://:9000"), "listeners=127.0.0.1:9092", name+" could abandon, delete or expose")
	}
	requireParts(t, loadSources(t, "", "", risky, "log.retention.ms=5ms"), "log.retention.ms:5 ")
	requireParts(t, loadSources(t, "a.toml", `data-dir = "other"`, risky+" RINGLOG_DATA_DIR=data"), `dir="data"`, "map[num.partitions:6]")
}

func TestKafkaDataDirectoryIsRejectedUntouched(t *testing.T) {
	dir := t.TempDir()
	if err := nodedir.WriteFile(filepath.Join(dir, "meta.properties"), "version=1\n"); err != nil {
		t.Fatal(err)
	}
	_, err := Start(t.Context(), testConfig(t, dir))
	if entries, _ := os.ReadDir(dir); !errors.Is(err, errNotOurs) || !strings.Contains(err.Error(), "Apache Kafka") || len(entries) != 1 {
		t.Errorf("got %v; the directory has %v", err, entries)
	}
}

func TestKafkaPropertiesStartABrokerWithNamedListeners(t *testing.T) {
	config := testConfig(t, t.TempDir())
	err := config.readKafkaProperties("server.properties", []byte(`
process.roles=controller,broker
controller.listener.names=CONTROLLER
listeners=INSIDE://127.0.0.1:0, CONTROLLER://127.0.0.1:0, outside://127.0.0.1:0
advertised.listeners=OUTSIDE://localhost:0,CONTROLLER://:0
listener.security.protocol.map=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,SSL:SSL
inter.broker.listener.name=INSIDE
socket.request.max.bytes=104857600
offsets.topic.num.partitions=1
`))
	if err != nil {
		t.Fatal(err)
	}
	s := start(t, config)
	for i, host := range []string{"127.0.0.1", "localhost"} {
		bound := s.config.listeners[i].listen
		admin, err := kadm.NewOptClient(kgo.SeedBrokers(bound.String()))
		if err != nil {
			t.Fatal(err)
		}
		defer admin.Close()
		if brokers, err := admin.ListBrokers(t.Context()); err != nil || brokers[0].Host != host || brokers[0].Port != int32(bound.port) {
			t.Errorf("brokers through %s: %+v, %v", bound, brokers, err)
		}
		if found := admin.FindGroupCoordinators(t.Context(), "g")["g"]; found.Host != host || found.Port != int32(bound.port) {
			t.Errorf("coordinator through %s: %+v", bound, found)
		}
	}
}

func TestShortRetentionNeedsAUnitInEverySource(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"log.retention.ms", "log.retention.bytes", "log.cleaner.delete.retention.ms", "ringlog.salvage.retention.ms"} {
		variable := "RINGLOG_" + variableName(name) + "=7"
		if strings.HasPrefix(name, "log.") {
			variable = "KAFKA_" + variableName(name) + "=7"
		}
		for file, text := range map[string]string{"server.properties": name + "=7", "ringlog.toml": name + " = 7"} {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for _, sources := range []Sources{{File: "server.properties"}, {File: "ringlog.toml"}, {Environment: []string{variable}}, {Overrides: []string{name + "=7"}}} {
			if _, err := sources.Load(); err == nil || !strings.Contains(err.Error(), "7 needs a unit") {
				t.Errorf("%s in %+v: %v", name, sources, err)
			}
		}
	}
}
