package console

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ringlog/extension"
	"ringlog/internal/base/httpguard"
	"ringlog/record/recordjson"
)

func TestInterruptedExportResetsHTTP10(t *testing.T) {
	c, web := startConsole(t, func(c *Console) {
		replaceLeader(c, func(c *Console, ctx context.Context, q scanRequest) ([]scanResult, error) {
			results, err := c.serveScan(ctx, q)
			if err == nil && q.Committed {
				results[0].Records[1].Error = "corrupt"
			}
			return results, err
		})
	}, extension.Record{Value: make([]byte, exportBufferBytes)}, extension.Record{})
	server := httptest.NewUnstartedServer(web.Require(http.HandlerFunc(c.export), rejectJSON))
	server.Listener = httpguard.Limit(server.Config, server.Listener.(*net.TCPListener), 8)
	server.Start()
	defer server.Close()
	for _, fails := range []bool{false, true} {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "GET /v1/console/records-export?topic=orders&committed=%t HTTP/1.0\r\n\r\n", fails)
		if got, err := io.ReadAll(conn); (err != nil) != fails || !fails && !bytes.Contains(got, []byte(`"offset":1`)) {
			t.Errorf("interrupted: %t; read %.100q, %v", fails, got, err)
		}
	}
}

func TestExportedLineIsReadable(t *testing.T) {
	value := []byte(strings.Repeat("€\u2028\"", 5000))
	var line bytes.Buffer
	w := bufio.NewWriter(&line)
	jsonLines(w, "orders")(t.Context(), 0, &scannedRecord{Timestamp: 1 << 50, Value: excerptOf(value, len(value))}) // after the year 9999
	if w.Flush() != nil || bytes.ContainsRune(line.Bytes(), '\u2028') {
		t.Error("the line has a Unicode line break")
	}
	if got, err := recordjson.NewScanner(line.Bytes(), recordjson.Limits{}).Record(); err != nil || got.Key != nil || !bytes.Equal(got.Value, value) {
		t.Errorf("read %.100q, %v", got.Value, err)
	}
}
