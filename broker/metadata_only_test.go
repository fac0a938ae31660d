package broker

import (
	"log/slog"
	"testing"
)

func TestControllerRejectsTieringThatItCannotProbe(t *testing.T) {
	b, _ := NewMetadataOnly(Options{Logger: slog.New(slog.DiscardHandler)})
	for value, rejected := range map[string]bool{"true": true, "false": false} {
		if err := b.tiers.Probe(t.Context(), map[string]string{"remote.storage.enable": value}); (err != nil) != rejected {
			t.Errorf("%s: %v", value, err)
		}
	}
}

func TestControllerHasNoLostLogs(t *testing.T) {
	b, _ := NewMetadataOnly(Options{Logger: slog.New(slog.DiscardHandler)})
	if lost := b.repair.Lost.List(); lost != nil {
		t.Error(lost)
	}
}
