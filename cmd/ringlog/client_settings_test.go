package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/internal/auth/clientauth"
)

// applySettings parses a command line with a client file, and returns the value of a flag or the error.
func applySettings(t *testing.T, text, line, flag string) string {
	path := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	variables := map[string]string{"RINGLOG_COMMAND_CONFIG": path}
	app := &application{environment: environment{variable: func(name string) string { return variables[name] }}}
	command, arguments, err := newRoot(app).Find(strings.Fields(strings.ReplaceAll(line, "FILE", "--command-config "+path)))
	if err == nil {
		err = command.ParseFlags(arguments)
	}
	if err == nil {
		err = command.PreRunE(command, nil)
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return command.Flags().Lookup(flag).Value.String()
}

func TestClientSettingsAreAppliedOrRejected(t *testing.T) {
	const shared = "group.id=g\nenable.auto.commit=false\ntransactional.id=x\nauto.offset.reset=none\nbootstrap.servers=a:1,b:2"
	for _, c := range []struct{ text, line, flag, want string }{
		{"group.id=g", "consume FILE", "group", "g"},
		{"group.id=g", "consume FILE -g h", "group", "h"},
		{"group.id=g", "consume -X group.id=h", "group", "h"},
		{"group.id=g", "consume FILE --queue q", "group", ""},
		{"group.id=g", "consume", "group", "error: client setting group.id=g: it comes from RINGLOG_COMMAND_CONFIG"},
		{"group.id=g", "consume FILE --search x", "group", "error: client setting group.id=g: it cannot be used with --search"},
		{"group.id=${env:GROUP}", "consume FILE", "group", "error: client setting group.id=${env:GROUP}: no config provider"},
		{"isolation.level=READ_UNCOMMITTED", "consume", "isolation", readUncommitted},
		{"isolation.level=read_committed", "consume --queue q", "isolation", "error: client setting isolation.level"},
		{"auto.offset.reset=largest", "consume", "from", "end"},
		{"auto.offset.reset=latest", "consume -u end", "from", "error: client setting auto.offset.reset=latest: without a group"},
		{"auto.offset.reset=latest\ngroup.id=g", "consume FILE -u end", "from", "end"},
		{"interceptor.classes=a.Audit", "consume", "group", ""},
		{"interceptor.classes=a.Encrypt", "produce", "acks", "error: client setting interceptor.classes"},
		{"interceptor.classes=io.confluent.monitoring.clients.interceptor.MonitoringProducerInterceptor", "produce", "acks", "all"},
		{"auto.offset.reset=none", "consume", "from", "error: client setting auto.offset.reset=none: unsupported"},
		{"auto.offset.reset=none", "consume -o 5", "from", "5"},
		{"enable.auto.commit=false", "consume", "group", ""},
		{"enable.auto.commit=false\ngroup.id=g", "consume FILE", "group", "error: client setting enable.auto.commit=false"},
		{"acks=1", "produce", "acks", "leader"},
		{"acks=1", "produce -X request.required.acks=all", "acks", "error: client setting acks=1: request.required.acks is the same setting"},
		{"sasl.mechanisms=\ncompression.codec=zstd", "perf produce", "codec", "zstd"},
		{"partitioner=crc32", "produce", "acks", "error: client setting partitioner"},
		{"partitioner=crc32", "produce -p 0", "acks", "all"},
		{"ssl.crl.location=a\nclient.id=a\ngroup.instance.id=a\nGROUP_ID=a\ngroup.id=g", "consume FILE", "group", "g"},
		{"security.protocol=PLAINTEXT", "topic list -X user=a -X pass=b", "brokers", "error: -X user has no effect"},
		{"security.protocol=SASL_PLAINTEXT", "topic list -X user=a -X pass=b -X tls.ca=ca.pem", "brokers", "error: -X tls.ca has no effect"},
		{shared, "produce", "acks", "error: client setting transactional.id=x"},
		{shared, "produce -X transactional.id=", "acks", "all"},
		{shared, "topic list", "brokers", "a:1,b:2"},
		{shared, "topic list -b c:3", "brokers", "c:3"},
		{shared, "topic list -X group.id=g", "brokers", "error: -X takes"},
	} {
		got := applySettings(t, c.text, c.line, c.flag)
		if got != c.want && !(strings.HasPrefix(c.want, "error") && strings.HasPrefix(got, c.want)) {
			t.Errorf("%s with %q: --%s is %q, want %q", c.line, c.text, c.flag, got, c.want)
		}
	}
}

func TestMisspelledClientSettingsAreRejected(t *testing.T) {
	for command := range clientSettings {
		for _, name := range slices.Concat(clientauth.Names(), serversSettings, clientSettingNames(findCommand(t, command))) {
			slips := []string{strings.ToUpper(strings.ReplaceAll(name, ".", "_"))}
			if name != "acks" {
				slips = append(slips, name[1:], name[1:2]+name[:1]+name[2:], name+"x")
			}
			for _, slip := range slips {
				if got := applySettings(t, slip+"=a", command, "brokers"); slip != name && !strings.Contains(got, "unknown setting") {
					t.Errorf("%s ignores %s", command, slip)
				}
			}
		}
	}
}

func TestHeaderNameEndsAtFirstSeparator(t *testing.T) {
	for text, want := range map[string][2]string{
		"signature:c2lnbmVkIQ==": {"signature", "c2lnbmVkIQ=="},
		"origin=https://a:8443":  {"origin", "https://a:8443"},
		"empty:":                 {"empty", ""},
	} {
		if h := headersFrom([]string{text})[0]; h.Key != want[0] || string(h.Value) != want[1] || h.Value == nil {
			t.Errorf("%s: got %q and %q", text, h.Key, h.Value)
		}
	}
}
