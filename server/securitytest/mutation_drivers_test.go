package securitytest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/extension"
	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// A change is one request of alice, in terms that all frontends share.
type change struct {
	op    changeOp
	topic string
	// count is a number of partitions, with 0 for the default, or the size of a record.
	count int
}

type changeOp string

const (
	opCreate    changeOp = "create"
	opUse       changeOp = "use" // names a missing topic, so that it is created on demand
	opGrow      changeOp = "grow"
	opConfigure changeOp = "configure"
	opDelete    changeOp = "delete"
	opProduce   changeOp = "produce"
)

type verdict string

const (
	accepted  verdict = "accepted"
	denied    verdict = "denied"
	throttled verdict = "throttled"
	rejected  verdict = "rejected"
	// missing is how some frontends report every creation on demand that has not happened yet.
	missing verdict = "missing"
)

var changeDrivers = map[string]func(*fixture, change) verdict{
	"kafka": (*fixture).changeByKafka, "native": (*fixture).changeByNative, "http": (*fixture).changeByHTTP,
	"console": (*fixture).changeByConsole, "plugged": (*fixture).changeByPlugged,
}

func (c change) batch() []byte {
	var b record.Builder
	b.Reset(record.BuilderOptions{})
	b.Append(time.Now().UnixMilli(), nil, []byte(c.value()))
	return must(b.Build())
}

func (c change) value() string { return strings.Repeat("1", max(c.count, 1)) }

func createRequest(version int16, partitions int, topics ...string) *kmsg.CreateTopicsRequest {
	request := &kmsg.CreateTopicsRequest{Version: version, TimeoutMillis: fiveMinutes}
	for _, topic := range topics {
		request.Topics = append(request.Topics, kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: int32(cmp.Or(partitions, -1)), ReplicationFactor: -1})
	}
	return request
}

// kafkaAsAlice uses a new connection, which no quota has muted yet.
func (f *fixture) kafkaAsAlice(request kmsg.Request) string {
	conn := must(f.dial(f.sasl, f.as("alice")))
	defer conn.Close()
	return responseText(conn, request)
}

var errorCode = regexp.MustCompile(`"ErrorCode":(-?[1-9]\d*)`)

func (f *fixture) changeByKafka(c change) verdict {
	text := f.kafkaAsAlice(map[changeOp]kmsg.Request{
		opCreate: createRequest(7, c.count, c.topic),
		opUse:    &kmsg.MetadataRequest{Version: 9, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &c.topic}}},
		opGrow:   &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: fiveMinutes, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: c.topic, Count: int32(c.count)}}},
		opConfigure: &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.topic, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("86400000")}}}}},
		opDelete: &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: fiveMinutes, TopicNames: []string{c.topic}},
		opProduce: &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: fiveMinutes, Topics: []kmsg.ProduceRequestTopic{{
			Topic: c.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: c.batch()}}}}},
	}[c.op])
	if code := errorCode.FindStringSubmatch(text); code != nil {
		return cmp.Or(map[string]verdict{"3": missing, "5": missing, "29": denied, "89": throttled}[code[1]], rejected)
	}
	return accepted
}

func (f *fixture) changeByNative(c change) verdict {
	request := &wire.CreateTopic{Name: c.topic, Partitions: int32(cmp.Or(c.count, -1)), ReplicationFactor: -1}
	if c.op == opUse {
		request.OnDemand = 1
	}
	var h wire.Header
	if c.op == opDelete {
		h = f.deleteByNative(c.topic)
	} else {
		h, _ = f.nativeCall(f.as("alice"), wire.KindCreateTopic, request)
	}
	return cmp.Or(map[wire.Code]verdict{0: accepted, wire.CodeDenied: denied, wire.CodeUnavailable: throttled, wire.CodeUnknownTopic: missing}[h.Code], rejected)
}

func (f *fixture) deleteByNative(topic string) wire.Header {
	h, body := f.nativeCall(f.as("alice"), wire.KindPrepareDelete, &wire.PrepareDelete{Name: topic})
	if h.Code == 0 {
		var request wire.DeleteTopic
		check(new(wire.Codec).Decode(body, &request))
		h, _ = f.nativeCall(f.as("alice"), wire.KindDeleteTopic, &request)
	}
	return h
}

// post sends a request of alice. It fails the test for a status that blames the broker.
func (f *fixture) post(address, contentType, body string) verdict {
	request := must(http.NewRequest(http.MethodPost, "https://alice:"+password+"@"+address, strings.NewReader(body)))
	request.Header.Set("Content-Type", contentType)
	request.Close = true
	response := must(consoleClient(f, f.tls()).Do(request))
	defer response.Body.Close()
	if text := must(io.ReadAll(response.Body)); response.StatusCode >= 500 {
		f.Errorf("%s: %d %s", address, response.StatusCode, text)
	}
	return cmp.Or(map[int]verdict{200: accepted, 201: accepted, 403: denied, 404: missing, 429: throttled}[response.StatusCode], rejected)
}

func (f *fixture) changeByHTTP(c change) verdict {
	address := f.server.FrontendAddr("HTTP").String() + "/v1/topics"
	if c.op == opCreate {
		return f.post(address, "application/json", fmt.Sprintf(`{"name":%q,"partitions":%d}`, c.topic, c.count))
	}
	return f.post(address+"/"+c.topic+"/records", "application/json", `[{"value":`+c.value()+`}]`)
}

func (f *fixture) changeByConsole(c change) verdict {
	partitions := ""
	if c.count != 0 {
		partitions = fmt.Sprint("partitions=", c.count)
	}
	form := map[changeOp][2]string{
		opCreate: {"create-topic", partitions}, opGrow: {"alter-topic", partitions}, opConfigure: {"alter-topic", "config=retention.ms=1d&accept_deletion=true"},
		opDelete: {"delete-topic", "confirm=" + c.topic}, opProduce: {"produce", "value=" + c.value()},
	}[c.op]
	return f.postToConsole(form[0], "topic="+c.topic+"&"+form[1])
}

func (f *fixture) postToConsole(page, form string) verdict {
	return f.post(f.server.AdminAddr().String()+"/v1/console/"+page, "application/x-www-form-urlencoded", form)
}

func (f *fixture) changeByPlugged(c change) verdict {
	return f.post(fmt.Sprintf("%s/?op=%s&topic=%s&count=%d", f.server.FrontendAddr(plugged.Name), c.op, c.topic, c.count), "text/plain", "")
}

// plugged is a custom frontend that checks nothing itself.
var plugged = extension.Frontend{Name: "PLUGGED", Addr: "127.0.0.1:0", HTTP: func(w http.ResponseWriter, r *http.Request, s extension.Session) {
	c := change{changeOp(r.FormValue("op")), r.FormValue("topic"), must(strconv.Atoi(r.FormValue("count")))}
	user, password, _ := r.BasicAuth()
	err := s.Login(r.Context(), extension.Credentials{User: user, Password: password})
	if err == nil && c.op == opCreate {
		err = s.CreateTopic(r.Context(), c.topic, extension.TopicConfig{Partitions: int32(c.count)})
	} else if err == nil {
		_, err = s.Append(r.Context(), c.topic, 0, extension.Record{Value: []byte(c.value())})
	}
	if code, failed := errors.AsType[extension.Code](err); failed {
		w.WriteHeader(cmp.Or(map[extension.Code]int{extension.ErrDenied: 403, extension.ErrNotFound: 404, extension.ErrThrottled: 429, extension.ErrInternal: 500}[code], 400))
	}
}}
