package server

import (
	"fmt"
	"io/fs"
	"os"

	"ringlog/engine/storedir"
	"ringlog/server/internal/nodedir"
)

// rejectKafkaData fails if dir is a log directory of Apache Kafka. It runs before the lock file is
// created, so that the directory stays untouched.
func rejectKafkaData(dir string) error {
	if found := findKafkaData(dir); found != "" {
		return fmt.Errorf("%w: %s holds Apache Kafka's data (%s), which Ringlog cannot read; choose an empty directory and copy the topics with ringlog mirror", errNotOurs, dir, found)
	}
	return nil
}

// rejectStore fails if dir belongs to package engine/store.
func rejectStore(dir string) error {
	if storedir.Is(dir) {
		return fmt.Errorf("server: %s belongs to a Go program that uses the library engine/store (it has %s); choose another directory", dir, storedir.CatalogName)
	}
	return nil
}

// findKafkaData returns one of Kafka's files in dir, or "" if there is none or the directory is Ringlog's.
func findKafkaData(dir string) string {
	files := os.DirFS(dir)
	if _, err := fs.Stat(files, nodedir.Properties); err == nil {
		return ""
	}
	for _, pattern := range []string{"meta.properties", "*-offset-checkpoint", "__cluster_metadata-0", "*-[0-9]*/*.log"} {
		if found, _ := fs.Glob(files, pattern); len(found) > 0 {
			return found[0]
		}
	}
	return ""
}
