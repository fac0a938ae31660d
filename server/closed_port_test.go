package server

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestNoSettingOfAClosedPortIsSilent(t *testing.T) {
	for _, setting := range Settings() {
		name := strings.TrimPrefix(setting.Name, "ringlog.")
		if !strings.HasPrefix(name, "admin") && !strings.HasPrefix(name, "http") && !strings.HasPrefix(name, "native") || strings.Count(name, "-") == 1 && strings.HasSuffix(name, "-addr") {
			continue
		}
		c := Config{DataDir: t.TempDir(), AdminAddr: AdminOff}
		if !slices.ContainsFunc([]string{"1MiB", "true"}, func(value string) bool { return c.Set(setting.Name, value) == nil }) {
			t.Fatalf("no value for %s", setting.Name)
		}
		c.EnsureDefaults()
		if _, err := c.resolve(); err == nil && !slices.ContainsFunc(c.Warnings(t.Context()), func(w SettingWarning) bool { return w.Setting == setting.Name }) {
			t.Errorf("%s has no effect, and gets neither an error nor a warning", setting.Name)
		}
	}
}

func TestDurationsNeedAUnit(t *testing.T) {
	for field := range reflect.TypeFor[Config]().Fields() {
		if field.Type != reflect.TypeFor[time.Duration]() || !field.IsExported() {
			continue
		}
		c := Config{DataDir: t.TempDir()}
		reflect.ValueOf(&c).Elem().FieldByIndex(field.Index).SetInt(30)
		c.EnsureDefaults()
		if _, err := c.resolve(); err == nil || !strings.Contains(err.Error(), "needs a unit") {
			t.Errorf("%s of 30ns: %v", field.Name, err)
		}
	}
}
