package clientauth

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestServersDoNotShortenIPv6Hosts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "client.properties")
	for list, want := range map[string]string{"fd00::1:2345": "[[fd00::1:2345]:9092]", "fd00::1:2345,a:1,b:port": "[a:1]"} {
		if err := os.WriteFile(path, []byte("bootstrap.servers="+list), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Servers(path); fmt.Sprint(got) != want {
			t.Errorf("%s gives %v, %v; want %s", list, got, err, want)
		}
	}
}
