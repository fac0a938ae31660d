package blackbox

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestMain(m *testing.M) { ringlogtest.SmokeMain(m) }

// row is one row of README.md.
type row struct {
	number int
	name   string // of the test: what must be so
	clause string // what says that it must
	story  func(*stage)
	// forgetful rows play on a broker that looks at retention and forgets producers in
	// moments instead of minutes and days.
	forgetful bool
}

// rows are all rows whose symptom can be had today. README.md says of the others
// what they wait for.
var rows = []row{
	{number: 1, name: "timestamp after the last record", clause: "KIP-79: offset -1 and timestamp -1 without an error", story: noRecordIsLateEnough},
	{number: 2, name: "timestamp inside a batch", clause: "KIP-79: the first record whose timestamp is at least the requested one", story: aTimeIsFoundInsideABatch},
	{number: 3, name: "timestamp between two records", clause: "KIP-79", story: aTimeBetweenTwoRecords},
	{number: 4, name: "timestamp lookup with LogAppendTime", clause: "KIP-32: every record has the timestamp of its batch", story: aTimeWithLogAppendTime},
	{number: 5, name: "ListOffsets v0 is not advertised", clause: "KIP-896: the lowest version is 1", story: listOffsetsZeroIsNotOffered},
	{number: 7, name: "max timestamp lookup", clause: "KIP-734: -3 returns the first record with that timestamp, or -1 for an empty log", story: theLargestTimestamp},
	{number: 16, name: "retried batch returns its original offset", clause: "KIP-98: a producer's last five batches are deduplicated", story: aRepeatedBatchIsAnsweredWithItsOffset},
	{number: 17, name: "sarama's idempotent producer", clause: "KIP-98: a sequence counts records, not batches", story: saramasIdempotentProducer},
	{number: 18, name: "producer state expires", clause: "KIP-360: any sequence is accepted from an unknown producer", story: aProducerOutlivesItsRecords, forgetful: true},
	{number: 19, name: "a new epoch begins at sequence 0", clause: "KIP-360; INVALID_PRODUCER_EPOCH for the old one", story: aNewEpochBeginsAtSequenceZero},
	{number: 22, name: "control batch from a client", clause: "KIP-98: only brokers write control batches; INVALID_RECORD", story: aClientsControlBatch},
	{number: 23, name: "invalid record length", clause: "KAFKA-13149: INVALID_RECORD, not an unknown error", story: recordsThatDoNotFitTheirBatch},
	{number: 24, name: "invalid checksum", clause: "CORRUPT_MESSAGE, and the connection stays open", story: aChecksumThatIsWrong},
	{number: 25, name: "disconnect during a large batch", clause: "The partition accepts the next produce request", story: aClientThatLeavesInTheMiddle},
	{number: 26, name: "batches emptied by compaction", clause: "KIP-98: an empty batch keeps its offsets and its sequence", story: batchesThatCompactionEmptied},
	{number: 28, name: "batch larger than the fetch limits", clause: "KIP-74: the first batch is returned whole; later ones respect the limits", story: aBatchAboveTheLimits},
	{number: 29, name: "records are never null", clause: "FetchResponse: Records is empty when there are none (KAFKA-18646)", story: recordsAreNeverNull},
	{number: 30, name: "kafka-go reads an empty topic", clause: "A fetch that times out returns a complete response without records", story: kafkaGoReadsAnEmptyTopic},
	{number: 31, name: "zstd and old versions", clause: "KIP-110: Produce before 7 and Fetch before 10 are UNSUPPORTED_COMPRESSION_TYPE", story: zstdAndOldVersions},
	{number: 32, name: "fetch wait time", clause: "FetchRequest: MaxWaitMs, MinBytes", story: aFetchWaitsAsLongAsItMay},
	{number: 33, name: "LogAppendTime in the produce response", clause: "KIP-32: LogAppendTimeMs, -1 with CreateTime", story: logAppendTimeIsInTheAnswer},
	{number: 34, name: "LogAppendTime is the current time", clause: "KIP-32", story: logAppendTimeIsThePresent},
	{number: 35, name: "producer timestamps and retention", clause: "A timestamp neither pins a segment nor expires it early", story: clocksOfProducersAndRetention, forgetful: true},
	{number: 36, name: "DeleteRecords bounds", clause: "KIP-107: -1 means the high watermark; below the log start nothing changes; above the high watermark is OFFSET_OUT_OF_RANGE", story: theBoundsOfDeleteRecords},
	{number: 37, name: "a fetch from the middle of a batch", clause: "KIP-107: the whole batch is returned and the client skips records", story: aFetchFromTheMiddleOfABatch},
	{number: 38, name: "retention overtakes consumers", clause: "OFFSET_OUT_OF_RANGE, and auto.offset.reset decides", story: retentionOvertakesConsumers, forgetful: true},
	{number: 39, name: "more replicas than brokers", clause: "INVALID_REPLICATION_FACTOR (38)", story: moreReplicasThanBrokers},
	{number: 40, name: "too many partitions", clause: "POLICY_VIOLATION (44) with a message, for every topic of the request", story: tooManyPartitions},
	{number: 42, name: "configuration sources", clause: "KIP-226: all names, synonyms, DEFAULT_CONFIG after a delete", story: configurationsAndWhereTheyComeFrom},
	{number: 43, name: "Metadata topic lists and auto-creation", clause: "MetadataRequest: null means all topics and empty means none, except in v0; AllowAutoTopicCreation since v4", story: allTopicsNoTopicsNewTopics},
	{number: 44, name: "unsupported ApiVersions version", clause: "KIP-511: UNSUPPORTED_VERSION in a v0 response that lists the API keys", story: apiVersionsFromTheFuture},
	{number: 45, name: "old client versions", clause: "KIP-896 requires 2.1 and later; Ringlog supports 0.11 and later", story: clientsOfEveryAge},
	{number: 46, name: "topics by name and by id", clause: "KIP-516: Metadata returns ids since v10; Fetch v13 and Produce v13 require them", story: topicsByNameAndByID},
	{number: 47, name: "topic recreated while consuming", clause: "KIP-516: UNKNOWN_TOPIC_ID for the old id", story: aTopicIsCreatedAnew},
	{number: 48, name: "fetch session removal by topic id", clause: "KIP-227, KIP-516 (KAFKA-13079)", story: aSessionForgetsByID},
}

// TestBlackBox plays all rows on two brokers.
func TestBlackBox(t *testing.T) {
	usual := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "log.cleaner.backoff.ms=50"}})
	forgetful := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{
		"--set", "log.retention.check.interval.ms=50",
		"--set", "producer.id.expiration.ms=1000",
	}})
	for _, r := range rows {
		t.Run(fmt.Sprintf("row %d %s", r.number, r.name), func(t *testing.T) {
			t.Parallel()
			s := &stage{T: t, broker: usual, topic: fmt.Sprintf("row-%d", r.number)}
			if r.forgetful {
				s.broker = forgetful
			}
			r.story(s)
		})
	}
}

// README.md has the rows above, in this order, and no other that claims a test.
func TestTheDocumentationHasEveryRow(t *testing.T) {
	text, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		if len(cells) != 5 || strings.Trim(cells[0], " 0123456789") != "" {
			continue
		}
		if test := strings.TrimSpace(cells[3]); strings.HasPrefix(test, "waits for ") || strings.HasPrefix(test, "see `") {
			continue
		}
		documented = append(documented, fmt.Sprintf("%s: %s: %s", strings.TrimSpace(cells[0]), strings.TrimSpace(cells[3]), strings.TrimSpace(cells[4])))
	}
	var played []string
	for _, r := range rows {
		played = append(played, fmt.Sprintf("%d: %s: %s", r.number, r.name, r.clause))
	}
	if !slices.Equal(documented, played) {
		t.Errorf("README.md has\n%s\nplayed is\n%s", strings.Join(documented, "\n"), strings.Join(played, "\n"))
	}
}
