package mirror

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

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
	for _, err := range []error{CheckFiles(paths, slog.Default()), checkAddresses([]string{"user:hunter2@a:1"}), checkAddresses([]string{"hunter2@a:1"})} {
		if err == nil || strings.Contains(strings.ToLower(err.Error()), "hunter2") {
			t.Errorf("bad input gives %v", err)
		}
	}
}

func TestSeedsAreSpeltAsInTheClientFile(t *testing.T) {
	path, m := filepath.Join(t.TempDir(), "east.properties"), &meta.Mirror{Source: []string{"localhost:1"}, Secured: true}
	for servers, want := range map[string]string{
		"127.0.0.1:1": "[127.0.0.1:1]", "127.0.0.1:1,localhost:1": "[localhost:1]", "localhost:1,b:x": "[localhost:1]",
		"a:1 ;localhost:1": "", "a:1 # localhost:1": "",
	} {
		if err := os.WriteFile(path, []byte("bootstrap.servers="+servers), 0o600); err != nil {
			t.Fatal(err)
		}
		var got string
		if src, err := (&Service{options: Options{Files: []string{path}}}).open(m); err == nil { // does not connect yet
			got = fmt.Sprint(src.OptValue(kgo.SeedBrokers))
			src.Close()
		}
		if got != want {
			t.Errorf("%s gives the seeds %q, want %q", servers, got, want)
		}
	}
}
