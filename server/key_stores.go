package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"ringlog/frontend/security"
	"ringlog/server/internal/nodedir"
)

const keyStoresVersion = 1

// keyStoresFile is the content of ringlog.keystores, which needs meta.FeatureKeyStores.
type keyStoresFile struct {
	Version  int                        `json:"version"`
	Settings security.KeyStoreOverrides `json:"settings"`
}

// readKeyStores returns the stored overrides. Until a move of the metadata, they are on the disk that it comes from.
func (c *Config) readKeyStores() (security.KeyStoreOverrides, error) {
	for _, dir := range append([]string{c.DataDir}, c.LogDirs...) {
		if _, err := os.Stat(filepath.Join(dir, nodedir.Properties)); err == nil {
			return readKeyStoresFile(filepath.Join(dir, nodedir.KeyStores))
		}
	}
	return nil, nil
}

func readKeyStoresFile(path string) (security.KeyStoreOverrides, error) {
	text, err := nodedir.ReadSmall(path)
	var file keyStoresFile
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
	case json.Unmarshal([]byte(text), &file) != nil: // its error may quote a password
		err = errors.New("it is corrupt")
	case file.Version != keyStoresVersion:
		err = fmt.Errorf("it has version %d, and this release reads version %d", file.Version, keyStoresVersion)
	default:
		err = file.Settings.Check()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w; remove it to use the key stores in the node's own settings", path, err)
	}
	return file.Settings, nil
}

func (s *Server) saveKeyStores(overrides security.KeyStoreOverrides) error {
	if len(overrides) == 0 {
		return s.lock.Remove(nodedir.KeyStores)
	}
	text, err := json.Marshal(keyStoresFile{keyStoresVersion, overrides})
	if err != nil {
		return err
	}
	return s.lock.Replace(nodedir.KeyStores, string(text)+"\n")
}

// openKeyStores lets clients change the key stores.
func (s *Server) openKeyStores() {
	stores := &s.config.authority.KeyStores
	stores.Save = s.saveKeyStores
	if len(stores.Overrides) > 0 {
		s.config.Logger.Info("dynamic key store settings override those of the file and flags", "settings", slices.Sorted(maps.Keys(stores.Overrides)))
	}
}
