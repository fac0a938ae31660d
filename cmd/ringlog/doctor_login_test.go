package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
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
