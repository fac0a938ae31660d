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
	config, err := server.LoadConfig([]string{"data-dir=" + dir})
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

func TestLoadConfigTakesSecuritySettingsThatApplyOnlyToAFrontend(t *testing.T) {
	t.Setenv("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:PLAINTEXT,PIPE:SASL_PLAINTEXT")
	t.Setenv("KAFKA_LISTENER_NAME_PIPE_SASL_ENABLED_MECHANISMS", "SCRAM-SHA-512")
	settings := []string{"data-dir=" + t.TempDir()}
	if config, err := server.LoadConfig(settings, pipelined); err != nil || len(config.Frontends) != 1 {
		t.Errorf("got %d frontends, %v", len(config.Frontends), err)
	}
	if _, err := server.LoadConfig(settings); err == nil {
		t.Error("the settings are accepted without the frontend")
	}
}
