package extensiontest

import (
	"log/slog"
	"testing"

	"ringlog/server"
)

func TestLoadConfigReadsTheEnvironmentBelowItsArguments(t *testing.T) {
	t.Setenv("RINGLOG_LOG_LEVEL", "debug")
	t.Setenv("KAFKA_NUM_PARTITIONS", "7")
	t.Setenv("RINGLOG_DATA_DIR", t.TempDir())
	dir := t.TempDir()
	config, err := server.LoadConfig("data-dir=" + dir)
	if err != nil {
		t.Fatal(err)
	}
	if config.DataDir != dir || config.Broker["num.partitions"] != "7" {
		t.Errorf("data-dir is %s, and the broker settings are %v", config.DataDir, config.Broker)
	}
	if !config.Logger.Enabled(t.Context(), slog.LevelDebug) {
		t.Error("the logger ignores log-level")
	}
}
