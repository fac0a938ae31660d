package server

import (
	"regexp"
	"strings"
	"testing"
)

func TestRedactArguments(t *testing.T) {
	// Angle brackets mark what must be hidden.
	for _, line := range []string{
		"serve --profiling --data-dir /d -c f.toml --peers 1@a:1 --set num.partitions=6 --set=log.dirs=/e",
		"--profiling --bootstrap-user <a:b> --bootstrap-user=<a:b> --bootstrap-user <--a:b>",
		"-s RINGLOG_BOOTSTRAP_USER=<a:b> --set=ssl.key.password=<x=y> -s<ssl.keystore.key=x> -s<=ssl.keystore.key=x>",
		"-s sasl.jaas.config=<x> -s listener.name.a.plain.sasl.jaas.config=<x> -s rsm.config.anything=<x> -s ssl.key.password:<x>",
		"--schema-registry https://<u:p/@x>@h/p --schema-registry=<u:p>@h --remote-endpoint http://h?<key=x> --remote-url s3://<u:p?q@h>",
		"--database <x> -d<sn=x> -t<oken> <x> <operand>",
	} {
		line = strings.ReplaceAll(line, "schema-registry", schemaRegistrySetting)
		got := redactArguments(strings.Fields(strings.NewReplacer("<", "", ">", "").Replace(line)))
		if want := regexp.MustCompile(`<.*?>`).ReplaceAllString(line, hidden); strings.Join(got, " ") != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestSettingsWithSecretNamesAreHidden(t *testing.T) {
	secret := regexp.MustCompile(`password|secret|passphrase|jaas|[.-](key|token|user)$`)
	for _, setting := range Settings() {
		if secret.MatchString(setting.Name) && isPublic(setting.Name) {
			t.Errorf("%s is shown", setting.Name)
		}
	}
}

func TestMalformedOverrideIsNotQuoted(t *testing.T) {
	for _, override := range []string{"ssl.key.password:hunter2", "ssl.key.password hunter2=="} {
		if _, err := (Sources{Overrides: []string{override}}).Load(); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", override, err)
		}
	}
}
