package blackbox

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/ringlogtest"
)

var kafkaAddress = flag.String("kafka", "", "record the responses of the single Kafka broker at this `address` instead of testing Ringlog")

// refereeScripts send the same requests to Kafka and to Ringlog. testdata/kafka/NAME.txt has Kafka 4.4's responses.
var refereeScripts = map[string]func(*referee){
	"apis": offeredAPIs, "controllers": unregisteredControllers,
	"sequences": firstSequences, "timeouts": timedOutTransactions, "endings": transactionEndings, "verification": verifyOnly,
	"empty-ids": emptyIDs, "members": unknownMembers, "producers": describedProducers, "replicas": replicaIDs,
	"quotas": quotaValues, "credentials": credentialChanges, "duplicates": duplicateEntries, "directories": logDirectories,
	"limits":         reportedLimits,
	"streams-errors": streamsErrors, "streams-members": streamsMembers, "streams-topics": streamsTopics,
}

// referee collects the responses of one script.
type referee struct {
	*stage
	*connection
	responses map[string]string
	order     []string
	// differences has Ringlog's response where docs/applications/kafka.md gives a reason to differ.
	differences map[string]string
}

func TestResponsesMatchKafka(t *testing.T) {
	t.Parallel()
	broker := &ringlogtest.Broker{Address: *kafkaAddress}
	if *kafkaAddress == "" {
		broker = newStage(t, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0").broker
	}
	for name, script := range refereeScripts {
		t.Run(name, func(t *testing.T) {
			s := &stage{T: t, broker: broker, topic: fmt.Sprint(name, time.Now().UnixMilli())}
			r := &referee{stage: s, connection: s.dial(), responses: map[string]string{}, differences: map[string]string{}}
			script(r)
			if path := "testdata/kafka/" + name + ".txt"; *kafkaAddress != "" {
				r.save(path)
			} else {
				r.compare(path)
			}
		})
	}
}

func (r *referee) save(path string) {
	var text []byte
	for _, name := range r.order {
		text = fmt.Appendf(text, "%s: %s\n", name, r.responses[name])
	}
	expect(r.stage, "write", os.WriteFile(path, text, 0o644), nil)
}

func (r *referee) compare(path string) {
	text, err := os.ReadFile(path)
	expect(r.stage, "read", err, nil)
	want := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, response, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		want[name] = response
	}
	maps.Copy(want, r.differences)
	expect(r.stage, "number of responses", len(r.order), len(want))
	for _, name := range r.order {
		if got := r.responses[name]; got != want[name] {
			r.Errorf("%s:\n got %s\nwant %s", name, got, want[name])
		}
	}
}

func (r *referee) note(name string, response string) {
	r.order, r.responses[name] = append(r.order, name), strings.ReplaceAll(response, r.topic, "T")
}

// try sends a request and notes the error codes and the named fields of its response.
func (r *referee) try(name string, version int16, request kmsg.Request, fields ...string) kmsg.Response {
	response := r.call(version, request)
	r.note(name, summary(reflect.ValueOf(response).Elem(), fields))
	return response
}

// call sends a request, and repeats it while a coordinator or leader is not ready.
func (r *referee) call(version int16, request kmsg.Request) (response kmsg.Response) {
	temporary := []*kerr.Error{kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator}
	r.await(fmt.Sprintf("%T has a lasting response", request), func() bool {
		response = ask[kmsg.Response](r.connection, version, request)
		codes := summary(reflect.ValueOf(response).Elem(), nil)
		return !slices.ContainsFunc(temporary, func(e *kerr.Error) bool { return strings.Contains(codes, e.Message) })
	})
	return response
}

// summary prints error codes and the named fields. It sorts lists, whose order Kafka leaves open.
func summary(v reflect.Value, fields []string) string {
	var parts []string
	for i := range v.NumField() {
		name, field := v.Type().Field(i).Name, v.Field(i)
		switch {
		case name == "ErrorCode" && field.Int() == 0:
			parts = append(parts, "NONE")
		case name == "ErrorCode":
			parts = append(parts, kerr.TypedErrorForCode(int16(field.Int())).Message)
		case slices.Contains(fields, name) && field.Kind() == reflect.Array:
			parts = append(parts, fmt.Sprintf("has%s=%t", name, !field.IsZero()))
		case slices.Contains(fields, name) && field.Kind() != reflect.Struct:
			if field.Kind() == reflect.Pointer && field.IsNil() {
				parts = append(parts, name+"=null")
			} else {
				parts = append(parts, fmt.Sprintf("%s=%v", name, reflect.Indirect(field)))
			}
		case slices.Contains(fields, name):
			parts = append(parts, fmt.Sprintf("%s=%t", name, field.Field(0).Int() >= 0))
		case field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct:
			var entries []string
			for j := range field.Len() {
				entries = append(entries, summary(field.Index(j), fields))
			}
			if slices.Sort(entries); strings.Join(entries, "") != "" {
				parts = append(parts, "["+strings.Join(entries, ", ")+"]")
			}
		}
	}
	return strings.Join(parts, " ")
}

// ready creates the script's topic and waits until its partitions have a leader.
func (r *referee) ready(partitions int32, configs ...string) [16]byte {
	id := r.create(partitions, configs...)
	r.await("the partitions are led", func() bool {
		fetched := ask[*kmsg.FetchResponse](r.connection, 12, fetchRequest(r.topic, id, make([]int64, partitions)...))
		return !slices.ContainsFunc(fetched.Topics[0].Partitions, func(p kmsg.FetchResponseTopicPartition) bool { return p.ErrorCode != 0 })
	})
	for kind := range int8(2) {
		r.call(3, &kmsg.FindCoordinatorRequest{CoordinatorKey: r.topic, CoordinatorType: kind})
	}
	return id
}
