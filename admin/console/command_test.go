package console

import (
	"os/exec"
	"strings"
	"testing"
)

func TestCommandWordsSurviveAShell(t *testing.T) {
	words := []string{"", "it's $HOME `x`", "a\x03\x15b\r\n\t", "\u202eü"}
	line := string(commandLine("printf %s,").with(words...))
	got, err := exec.Command("sh", "-c", line).Output()
	if err != nil || string(got) != strings.Join(words, ",")+"," || strings.ContainsAny(line, "\x03\x15\r\t\u202e") {
		t.Errorf("%q printed %q: %v", line, got, err)
	}
}

func TestOnlyItsAuthorSeesTheCommandOfAChange(t *testing.T) {
	var log noticeLog
	id := log.add("User:a", notice{Command: "ringlog x"})
	if log.find("User:a", id).Command != "ringlog x" || log.find("User:b", id).Command+log.find("User:a", "").Command != "" {
		t.Errorf("%+v", log.entries[0])
	}
}
