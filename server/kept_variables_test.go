package server

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ringlog/server/internal/nodedir"
)

func TestReplacedMetadataDiskKeepsTheChoiceAboutVariables(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	a, b := filepath.Join(root, "a"), filepath.Join(root, "b")
	dirs := "log.dirs=" + a + "," + b
	run := func() { stop(t, start(t, disksConfig(t, dirs))) }
	dropLine := func(dir, name string) {
		text, err := nodedir.ReadSmall(filepath.Join(dir, name))
		mustSucceed(t, errors.Join(err, nodedir.ReplaceFile(dir, name, regexp.MustCompile("environment=.*\n").ReplaceAllString(text, ""))))
	}
	replace := func() { mustSucceed(t, errors.Join(os.RemoveAll(a), os.Mkdir(a, 0o700), MarkDiskReplaced(a))) }
	inFile := Sources{Environment: []string{"KAFKA_LOG_RETENTION_MS=1ms"}, Overrides: []string{dirs}}
	inVariable := Sources{Environment: []string{"KAFKA_LOG_RETENTION_MS=1ms", "KAFKA_LOG_DIRS=" + a + "," + b}}
	file := filepath.Join(root, "broker.properties")
	mustSucceed(t, os.WriteFile(file, []byte(dirs+"\n"), 0o600))
	stray := Sources{File: file, Environment: []string{"KAFKA_LOG_DIRS=" + filepath.Join(root, "empty")}}
	expect := func(applied bool) {
		t.Helper()
		for _, sources := range []Sources{inFile, inVariable} {
			config, err := sources.Load()
			if got := config.Broker["log.retention.ms"] == "1"; err != nil || got != applied {
				t.Fatalf("%v: applied %t, want %t; %v", sources, got, applied, err)
			}
		}
	}
	expectLasting := func(applied bool) {
		t.Helper()
		expect(applied)
		run()
		expect(applied)
	}
	run()
	replace()
	expectLasting(true)

	dropLine(a, nodedir.Properties) // as the first release created it
	run()
	replace()
	expectLasting(false)

	for _, apply := range []bool{true, false} {
		dropLine(b, nodedir.Label) // as an older release wrote it
		replace()
		for _, sources := range []Sources{inFile, inVariable, stray} {
			if _, err := sources.Load(); err == nil || !strings.Contains(err.Error(), variablesChoice) {
				t.Fatalf("%v without a choice: %v", sources, err)
			}
		}
		_, err := Sources{Overrides: []string{dirs}}.Load()
		mustSucceed(t, errors.Join(err, MarkMetadataDiskReplaced(a, apply)))
		expectLasting(apply)
	}
}
