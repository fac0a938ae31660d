package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/admin/doctor"
	"ringlog/admin/health"
)

// A kind that is added to health.Rules is covered without a change here.
func TestDoctorReportsEveryKindOfProblem(t *testing.T) {
	ownChecks := map[health.Kind]func(*doctor.Broker){
		"no-controller":               func(b *doctor.Broker) { b.Controller = -1 },
		"controller-down":             func(b *doctor.Broker) { b.Controllers = []doctor.Controller{{ID: 9}} },
		"partitions-offline":          func(b *doctor.Broker) { b.Leaderless = 1 },
		"partitions-under-replicated": func(b *doctor.Broker) { b.Lagging = 1 },
	}
	var problem health.Problem
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"healthy": true, "details": map[string]any{"problems": []health.Problem{problem}}})
	}))
	defer admin.Close()
	app := &application{timeout: time.Minute}
	sources := map[string]func(*doctor.Broker){
		"the Kafka port": func(b *doctor.Broker) { addProblems(b, []health.Problem{problem}) },
		"/healthz":       func(b *doctor.Broker) { app.examineHealth(t.Context(), b, admin.Listener.Addr().String(), "") },
	}
	for _, rule := range health.Rules {
		if rule.Kind == "health-unknown" { // it is about the caller's rights
			continue
		}
		problem = health.Problem{Kind: rule.Kind, Severity: rule.Severity, Summary: "the summary"}
		for source, ask := range sources {
			facts := doctor.Facts{Broker: doctor.Broker{Asked: "log1:9092"}}
			before := doctor.Examine(&facts)
			ask(&facts.Broker)
			show, hasOwnCheck := ownChecks[rule.Kind]
			if hasOwnCheck {
				show(&facts.Broker)
			}
			found := slices.DeleteFunc(doctor.Examine(&facts), func(f doctor.Finding) bool { return f.Level == doctor.OK || slices.Contains(before, f) })
			if len(found) != 1 {
				t.Errorf("%s from %s: %+v", rule.Kind, source, found)
			} else if f := found[0]; !hasOwnCheck && (!strings.Contains(f.Seen, problem.Summary) || (f.Level == doctor.Error) != (rule.Severity == health.Critical)) {
				t.Errorf("%s from %s: %+v", rule.Kind, source, f)
			}
		}
	}
}
