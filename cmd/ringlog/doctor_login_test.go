package main

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestDoctorKeepsALoginFromOtherListeners(t *testing.T) {
	var requests, logins atomic.Int32
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if _, _, ok := r.BasicAuth(); ok {
			logins.Add(1)
		}
		fmt.Fprint(w, `{"healthy": true}`)
	}))
	defer admin.Close()
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte("security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nuser=elsewhere\npass=secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_COMMAND_CONFIG": file}}
	s.execute(t, nil, "doctor", "--data-dir", broker.DataDirectory, "--kafka-addr", broker.Address, "--admin-addr", admin.Listener.Addr().String())
	if requests.Load() != 1 || logins.Load() != 0 {
		t.Errorf("the admin port got %d requests, %d with the login", requests.Load(), logins.Load())
	}
}

func TestDoctorRunsDespiteInvalidClientSettingsInTheEnvironment(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	arguments := []string{"doctor", "--data-dir", t.TempDir(), "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off"}
	s := script{variables: map[string]string{"RINGLOG_COMMAND_CONFIG": missing}}
	output, complaint, _ := s.execute(t, nil, arguments...)
	requireAll(t, output+complaint, "checked the settings", "ignoring the client settings")
	if _, complaint, code := s.execute(t, nil, append(arguments, "--command-config", missing)...); code != exitUsage {
		t.Errorf("with the flag: exit code %d: %s", code, complaint)
	}
}

func TestDoctorSaysThatTheAdminPortNeedsALogin(t *testing.T) {
	settings := []string{"--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,ADMIN:SASL_PLAINTEXT", "--admin-strict"}
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: settings})
	output, _, _ := script{}.execute(t, nil, append([]string{"doctor", "--data-dir", broker.DataDirectory, "--kafka-addr", broker.Address,
		"--admin-addr", broker.AdminAddress}, settings...)...)
	requireAll(t, output, "it needs a valid login")
}

func TestDoctorTellsATimeoutFromABrokerThatIsDown(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	arguments := []string{"doctor", "--data-dir", t.TempDir(), "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off", "--timeout", "500ms", "-b", silent.Addr().String()}
	output, _, _ := script{}.execute(t, nil, arguments...)
	requireAll(t, output, "accepts connections, but the request timed out", "a longer --timeout")
	silent.Close()
	output, _, _ = script{}.execute(t, nil, arguments...)
	requireAll(t, output, "start it (ringlog serve)")
}

func TestDoctorNamesItsFileAndMisspelledVariables(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ringlog.toml")
	if err := os.WriteFile(file, []byte("kafka-addr = '127.0.0.1:0'\nadmin-addr = 'off'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var output strings.Builder
	environ := []string{"RINGLOG_BOOTSTRAP_USR=admin:hunter2", "RINGLOG_SHARDS=", "RINGLOG_BROKERS=a:1", "RINGLOG_ADMIN=a:1", "RINGLOG_COMMAND_CONFIG=a"}
	run(t.Context(), environment{output: &output, errorOutput: &output, environ: environ, variable: func(string) string { return "" }},
		[]string{"doctor", "-c", file, "--data-dir", t.TempDir()})
	requireAll(t, output.String(), "the file "+file, "RINGLOG_BOOTSTRAP_USR")
	if strings.Count(output.String(), "setting: environment") != 1 || strings.Contains(output.String(), "hunter2") {
		t.Errorf("want one warning, without the value:\n%s", &output)
	}
}
