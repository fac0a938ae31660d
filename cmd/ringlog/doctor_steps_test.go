package main

import (
	"slices"
	"testing"
	"time"

	"ringlog/admin/doctor"
)

func TestDoctorShowsAHungCheckAtOnceAndBlamesNoListener(t *testing.T) {
	var errors []string
	e := examination{limit: time.Millisecond, show: func(f doctor.Finding) {
		if f.Level == doctor.Error {
			errors = append(errors, f.Check)
		}
	}}
	e.facts.Config.Listen, e.facts.Network.ListenFree = "127.0.0.1:1", doctor.No
	if e.step(t.Context(), "data-dir", "/a", func(*doctor.Facts) { <-t.Context().Done() }) || len(errors) != 1 {
		t.Fatalf("after the time limit: %v", errors)
	}
	if e.publish(); !slices.Equal(errors, []string{"data-dir"}) {
		t.Errorf("at the end: %v", errors)
	}
}
