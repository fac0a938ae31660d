package main

import "testing"

func TestNodesCannotShareADirectory(t *testing.T) {
	for setting, allowed := range map[string]bool{
		"metadata.log.dir=/m": false, "RINGLOG_METADATA_LOG_DIR=/m": false, "log-dirs=/d": false, " data.dir =/d": false, "metadata.log.dir=/m/{id}": true,
	} {
		if err := checkNodeSettings([]string{setting}); (err == nil) != allowed {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
