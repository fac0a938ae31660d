package mirror

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/meta"
)

func TestCredentialsGoOnlyToTheirServers(t *testing.T) {
	paths := []string{filepath.Join(t.TempDir(), "east.properties")}
	if err := os.WriteFile(paths[0], []byte("bootstrap.servers=SASL_SSL://a:1, b:2\nsasl.mechanism=hunter2\nsasl.username=u\nsasl.password=p\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for source, want := range map[string]string{"a:1": paths[0], "B:2,a:1": paths[0], "a:2": "", "a:1,c:3": ""} {
		if file, _ := findFile(paths, strings.Split(source, ",")); file.path != want {
			t.Errorf("%s gets %q, want %q", source, file.path, want)
		}
	}
	if _, err := fileOf(nil, &meta.Mirror{Source: []string{"a:1"}, Secured: true}); !errors.Is(err, errCredentials) {
		t.Errorf("a broker without the file would connect in plaintext: %v", err)
	}
	checkAddresses := func(lists []string) error { _, err := ParseSource(lists); return err }
	for _, err := range []error{CheckFiles(paths), checkAddresses([]string{"user:hunter2@a:1"}), checkAddresses([]string{"hunter2@a:1"})} {
		if err == nil || strings.Contains(strings.ToLower(err.Error()), "hunter2") {
			t.Errorf("bad input gives %v", err)
		}
	}
}
