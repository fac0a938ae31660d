package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestNodesCannotShareADirectory(t *testing.T) {
	for setting, allowed := range map[string]bool{
		"metadata.log.dir=/m": false, "RINGLOG_METADATA_LOG_DIR=/m": false, "log-dirs=/d": false, " data.dir =/d": false, "metadata.log.dir=/m/{id}": true,
	} {
		if err := checkNodeSettings([]string{setting}); (err == nil) != allowed {
			t.Errorf("%s: %v", setting, err)
		}
	}
}

func TestRestartHintHidesOnlySecrets(t *testing.T) {
	const public = "ringlog serve --data-dir /a@b --set memory=256MiB --set process.roles=broker"
	for line, want := range map[string]string{
		public: "restart it with: " + public,
		public + " --set ssl.key.password=hunter2": "fill in the hidden values and restart it with: " + public + " --set 'ssl.key.password=[hidden]'",
	} {
		if got := restartHint(strings.Fields(line)); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestSurplusArgumentsAreNotQuoted(t *testing.T) {
	quoted := regexp.MustCompile(`(argument|command).*hunter2`)
	var visit func(*cobra.Command)
	visit = func(parent *cobra.Command) {
		for _, command := range parent.Commands() {
			if visit(command); command.HasSubCommands() || parent.Name() == "completion" {
				continue
			}
			if err := command.ValidateArgs(strings.Fields(strings.Repeat("hunter2 ", 5))); err != nil && quoted.MatchString(err.Error()) {
				t.Errorf("%s: %v", command.CommandPath(), err)
			}
		}
	}
	visit(newRoot(&application{environment: environment{variable: func(string) string { return "" }}}))
}
