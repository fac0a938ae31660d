package server

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/base/readysocket"
	"ringlog/server/internal/nodedir"
)

// The container image takes the place of Apache's, Confluent's or Bitnami's in a compose file. What it presets has the
// lowest precedence and is filled in after all sources have been read: the addresses in image_addresses.go, and the
// data directory in image_volumes.go. Nodes that an earlier image has created keep their directory and settings.

const imageConfigFile = "/etc/ringlog/ringlog.toml"

// mountedFiles are where Kafka's images look for a server.properties of the user.
var mountedFiles = []string{
	"/mnt/shared/config/server.properties", "/bitnami/kafka/config/server.properties", "/opt/bitnami/kafka/config/server.properties",
}

// containerImage describes the container that the process runs in.
type containerImage struct {
	root      string // "/", except in tests
	mountinfo string
}

// findImage returns nil outside the image.
func findImage(environment []string) *containerImage {
	for _, entry := range slices.Backward(environment) {
		if root, found := strings.CutPrefix(entry, readysocket.RootVariable+"="); found && root != "" {
			mountinfo, _ := os.ReadFile(filepath.Join(root, "proc/self/mountinfo")) // without it, no volume is known
			return &containerImage{root, string(mountinfo)}
		}
	}
	return nil
}

func (i *containerImage) path(name string) string { return filepath.Join(i.root, name) }

// mountedFile returns the first of mountedFiles that exists, unless the user has named a configuration file.
func (i *containerImage) mountedFile(named string) string {
	if i == nil || named != "" && named != i.path(imageConfigFile) {
		return ""
	}
	for _, name := range mountedFiles {
		if _, err := os.Lstat(i.path(name)); err == nil {
			return i.path(name)
		}
	}
	return ""
}

// predatesMountedFiles reports whether the node was created by an image that ignored mountedFiles. Such a file could
// name another directory or shorten the retention.
func (c *Config) predatesMountedFiles() bool {
	text, _ := nodedir.ReadSmall(filepath.Join(c.MetadataDirectory(), nodedir.Properties))
	id, err := parseIdentity(text) // startup reports the errors
	return err == nil && id.formatted && !id.readsMountedFiles
}

func (c *Config) noteSkippedFile(path string) {
	c.noteValue(path, &SettingWarning{path, "this node was created by a release that did not read the file", "its settings do not apply",
		fmt.Sprintf("remove it, or check its directory and retention, and add %s=true to %s", mountedFilesKey, filepath.Join(c.MetadataDirectory(), nodedir.Properties)), true})
}

// ensureImageDefaults precedes EnsureDefaults.
func (c *Config) ensureImageDefaults(variables []variable) error {
	if c.image == nil {
		return nil
	}
	c.anyAdminPort = c.AdminAddr == ""
	if err := c.chooseVolume(); err != nil {
		return err
	}
	if c.presetAddresses {
		c.ensureImageAddresses(variables)
	}
	return nil
}

// openReadySocket serves `ringlog ready`, which is the image's health check and the chart's preStop hook, and `ringlog doctor`.
func (s *Server) openReadySocket() {
	if s.config.image == nil {
		return
	}
	closeReady, err := readysocket.Listen(s.config.image.root, func() readysocket.Status {
		health := s.diagnoseFor(context.Background(), true)
		damaged, _ := health.Details["damaged_ranges"].(int64)      // only a broker that serves has them
		problems, _ := json.Marshal(health.Details[problemsDetail]) // plain data always encodes
		return readysocket.Status{Ready: health.Ready, Sentence: health.Sentence, Healthy: health.Healthy, DamagedRanges: damaged, Problems: problems}
	})
	if err != nil {
		s.config.Logger.Warn("ringlog ready cannot check this node", "error", err)
		return
	}
	s.closeReadySocket = closeReady
	closeStop, err := readysocket.ListenForStop(s.config.image.root, s.stopHook())
	if err != nil {
		s.config.Logger.Warn("ringlog ready cannot check this node", "error", err)
		return
	}
	s.closeReadySocket = func() {
		closeStop()
		closeReady()
	}
}
