package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/doctor"
	"ringlog/admin/health"
	"ringlog/test/kit/ringlogtest"
)

func TestDoctorRejectsWhatServeRejects(t *testing.T) {
	const sasl = "--set listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: strings.Fields(sasl)})
	settings := func(flags string) []string {
		return strings.Fields("--data-dir " + broker.DataDirectory + " --memory 64MiB --journal-bytes 4MiB " + flags)
	}
	faults := func(flags string) string {
		report, _ := examined(t, settings(flags)...)
		return strings.Join(report.Facts.StartupFaults, "\n")
	}
	running := " --admin-addr " + broker.AdminAddress + " --kafka-addr " + broker.Address
	if got := faults(sasl + running); got != "" {
		t.Errorf("a running broker with its settings: %s", got)
	}
	requireAll(t, faults(running), "clients.sasl")
	broker.Kill()

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	const stopped, noAdmin = "--kafka-addr 127.0.0.1:0 ", " --admin-addr off "
	missing := filepath.Join(t.TempDir(), "missing", "file")
	agree := func(flags, want string) {
		t.Helper()
		report, code := examined(t, settings(stopped+flags)...)
		if f := finding(t, report, "startup"); code != exitErrors || f.Level != doctor.Error || !strings.Contains(f.Seen, want) {
			t.Errorf("%s: exit code %d, %+v", flags, code, f)
			return // serve might start
		}
		if _, complaint, code := (script{}).execute(t, nil, append([]string{"serve"}, settings(stopped+flags)...)...); code == exitOK || !strings.Contains(complaint, want) {
			t.Errorf("serve %s: exit code %d\n%s", flags, code, complaint)
		}
	}
	for _, flags := range []string{sasl, "--set ringlog.remove.security=sasl:1"} {
		if got := faults(stopped + noAdmin + flags); got != "" {
			t.Errorf("%s: %s", flags, got)
		}
	}
	agree(noAdmin, "ringlog.remove.security=sasl:1")
	agree(sasl+noAdmin+"--set node.id=7", "belongs to another broker")
	agree(sasl+noAdmin+"--set cluster-id=tTqpWdEeSP6Ylrk6T1tF7w", "but cluster-id is")
	agree(sasl+noAdmin+"--set ringlog.audit.log.file="+missing, missing)
	agree(sasl+noAdmin+"--set ringlog.mirror.client.files="+missing, missing)
	agree(sasl+noAdmin+"--native-addr "+taken.Addr().String(), "address already in use")
	agree(sasl+" --admin-addr "+taken.Addr().String(), "address already in use")
	if err := os.Truncate(filepath.Join(broker.DataDirectory, "metadata.db"), 100); err != nil {
		t.Fatal(err)
	}
	agree(sasl+noAdmin, "metadata.db")
}

func TestDoctorReportsWhatItHasNotChecked(t *testing.T) {
	hanging := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer hanging.Close()
	foreign := httptest.NewServer(http.NotFoundHandler())
	defer foreign.Close()
	hasty, patient := &application{timeout: time.Millisecond}, &application{timeout: time.Minute}
	partial := &clusterstatus.Status{Findings: []health.Problem{{Kind: "health-unknown", Summary: "broker 1 reports only part of its health"}}}
	for name, c := range map[string]struct {
		ask  func(*doctor.Broker)
		want doctor.Level
	}{
		"slow admin port":    {func(b *doctor.Broker) { hasty.examineHealth(t.Context(), b, hanging.Listener.Addr().String(), "") }, doctor.Warning},
		"foreign admin port": {func(b *doctor.Broker) { patient.examineHealth(t.Context(), b, foreign.Listener.Addr().String(), "") }, doctor.OK},
		"slow status":        {func(b *doctor.Broker) { hasty.addStatus(b, nil, context.DeadlineExceeded, time.Second) }, doctor.Warning},
		"slow broker":        {func(b *doctor.Broker) { hasty.addStatus(b, partial, nil, time.Second) }, doctor.Warning},
		"slow details":       {func(b *doctor.Broker) { hasty.addStatus(b, new(clusterstatus.Status), nil, time.Second) }, doctor.Warning},
		"no right":           {func(b *doctor.Broker) { patient.addStatus(b, partial, nil, 0) }, doctor.OK},
		"no status":          {func(b *doctor.Broker) { patient.addStatus(b, nil, errors.New("closed"), 0) }, doctor.OK},
	} {
		var facts doctor.Facts
		c.ask(&facts.Broker)
		found := slices.DeleteFunc(doctor.Examine(&facts), func(f doctor.Finding) bool { return f.Check != "health" })
		if len(found) != 1 || !found[0].NotChecked || found[0].Level != c.want {
			t.Errorf("%s: %+v", name, found)
		}
	}
	output, _, _ := script{}.execute(t, nil, "doctor", "--set", "num.partitions=many")
	requireAll(t, output, "SKIPPED ", "startup", "not checked: the settings are invalid")
}
