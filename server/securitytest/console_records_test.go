package securitytest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestConsoleExportEndsWithItsLogin(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.grant(readRights)
	client, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()+"/v1/console/"
	for range 24 { // more than a scan and the socket buffers hold
		check(f.admin.ProduceSync(f.ctx, &kgo.Record{Topic: name, Value: bytes.Repeat([]byte("x"), 900_000)}).FirstErr())
	}
	request := must(http.NewRequest("GET", base+"records-export?topic="+name, nil))
	request.SetBasicAuth("alice", password)
	response := must(client.Do(request))
	defer response.Body.Close()
	if status, text := f.console(client, "admin", "POST", base+"delete-user", "user=alice&confirm=alice"); status != http.StatusOK {
		t.Fatal(text)
	}
	if got, err := io.ReadAll(response.Body); err == nil || !bytes.Contains(got, []byte("password was changed or deleted")) {
		t.Errorf("the export ends with %q, %v", got[max(0, len(got)-200):], err)
	}
}

func TestConsoleResendChoosesThePartition(t *testing.T) {
	t.Parallel()
	f := start(t)
	client, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()+"/v1/console/"
	must(kadm.NewClient(f.admin).CreateTopics(f.ctx, 2, 1, nil, "a", "b"))
	type result struct {
		Fields            url.Values
		Partition, Offset int
		Command           string
	}
	produce := func(method, parameters string) result {
		var response struct{ Data result }
		if status, text := f.console(client, "admin", method, base+"produce", parameters); status != http.StatusOK || json.Unmarshal([]byte(text), &response) != nil {
			t.Fatal(text)
		}
		return response.Data
	}
	byKey := produce("POST", "topic=b&key=k").Partition
	other := 1 - byKey
	for _, c := range []struct {
		key, edit string
		want      int
	}{
		{"k", "value=new", other}, {"", "value=new", other}, {"k", "topic=b", byKey}, {"old", "key=k", byKey},
		{"old", fmt.Sprint("key=k&partition=", other), other},
	} {
		source := produce("POST", fmt.Sprintf("topic=a&key=%s&partition=%d", c.key, other))
		form := produce("GET", fmt.Sprintf("topic=a&resend=%d:%d", other, source.Offset)).Fields
		maps.Copy(form, must(url.ParseQuery(c.edit)))
		got := produce("POST", form.Encode())
		if got.Partition != c.want || strings.Contains(got.Command, fmt.Sprint("--partition ", other)) != (c.want == other) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
