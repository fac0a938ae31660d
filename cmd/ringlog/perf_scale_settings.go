package main

import (
	"fmt"
	"slices"
	"strings"
)

// storageSettings name a place where a broker writes, or give access to one.
var storageSettings = []string{"metadata.log.dir", "cordoned.log.dirs", "ringlog.audit.log.file",
	"ringlog.remote.url", "ringlog.remote.endpoint", "ringlog.remote.credentials", "ringlog.mirror.client.files"}

// settingKey is the same for all spellings of a name that server.Config.Set accepts.
func settingKey(name string) string {
	return strings.TrimPrefix(strings.NewReplacer("-", ".", "_", ".").Replace(strings.ToUpper(strings.TrimSpace(name))), "RINGLOG.")
}

// checkSweepSettings covers --broker-set. Package devcluster removes settings from the brokers' environment.
func checkSweepSettings(settings []string, brokers int) error {
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		is := func(other string) bool { return settingKey(name) == settingKey(other) }
		switch {
		case is("shards"), is("profiling"), slices.ContainsFunc(assignedSettings, is):
			return fmt.Errorf("cannot set %s: the sweep assigns it", name)
		case slices.ContainsFunc(storageSettings, is):
			return fmt.Errorf("cannot set %s: the brokers must stay in their temporary directory; choose its disk with --data-dir", name)
		case is("ringlog.cpu.affinity") && brokers > 1 && strings.TrimSpace(value) != "off" && !strings.Contains(value, "{id}"):
			return fmt.Errorf("%s would pin all %d brokers to the same CPUs: use off, or a list that contains {id}", setting, brokers)
		}
	}
	return nil
}
