package server

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/server/internal/nodedir"
)

func TestKeyStoresFile(t *testing.T) {
	fixture, err := nodedir.ReadSmall("testdata/format-5/" + nodedir.KeyStores)
	mustSucceed(t, err)
	config := Config{DataDir: t.TempDir(), LogDirs: []string{"testdata/format-5"}} // as before a move of the metadata
	overrides, err := config.readKeyStores()
	mustSucceed(t, err)
	if text, _ := json.Marshal(keyStoresFile{keyStoresVersion, overrides}); string(text)+"\n" != fixture {
		t.Errorf("written again:\n%s", text)
	}
	for text, want := range map[string]string{
		fixture[:len(fixture)-5]:                                  "corrupt",
		strings.Replace(fixture, `"version":1`, `"version":2`, 1): "version 2",
		strings.Replace(fixture, "keystore.", "truststore.", 1):   "not a key store setting",
	} {
		path := filepath.Join(t.TempDir(), nodedir.KeyStores)
		mustSucceed(t, os.WriteFile(path, []byte(text), 0o600))
		if _, err := readKeyStoresFile(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
