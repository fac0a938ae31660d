package ratelog_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"ringlog/internal/base/ratelog"
)

// A group id of 32 KiB in a line that is written again and again fills a disk as well as many lines do.
func TestLongNamesAreCut(t *testing.T) {
	var output bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&output, &slog.HandlerOptions{ReplaceAttr: ratelog.Cut}))
	long := strings.Repeat("ö", 16<<10) // two bytes each
	logger.Warn("short and long", "group", "billing", "member", "x"+long, "error", fmt.Errorf("no group %s", long), "count", 7)
	line := output.String()
	for _, want := range []string{"group=billing", "öö... (32769 bytes)", "öö... (32777 bytes)", "count=7"} {
		if !strings.Contains(line, want) {
			t.Errorf("%q is missing in %s", want, line)
		}
	}
	if len(line) > 2200 || strings.ContainsRune(line, '\uFFFD') {
		t.Errorf("%d bytes: %s", len(line), line)
	}
	output.Reset()
	slog.New(slog.NewJSONHandler(&output, &slog.HandlerOptions{ReplaceAttr: ratelog.Cut})).
		Info("closed", "remote", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}, "took", 1500*time.Microsecond)
	if line := output.String(); !strings.Contains(line, `"remote":"127.0.0.1:9092","took":"1.5ms"`) {
		t.Error(line)
	}
	output.Reset()
	logger.Warn("an error", "error", errors.New("disk full"))
	if !strings.Contains(output.String(), `error="disk full"`) {
		t.Error(output.String())
	}
}
