package meta

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// shareDelayMillisMax is 7 days.
const shareDelayMillisMax = 7 * 24 * 3600 * 1000

// shareNumber is a group setting share.X with a broker default group.share.X and the bounds group.share.min.X and
// group.share.max.X.
type shareNumber struct {
	name, about           string
	value, min, max, most int64
}

var shareNumbers = []shareNumber{
	{"record.lock.duration.ms", "How long a share consumer holds a record before it is delivered again, in milliseconds.", 30_000, 15_000, 60_000, 1<<31 - 1},
	{"delivery.count.limit", "Deliveries after which a share group gives up on a record.", 5, 2, 10, 1000},
	{"partition.max.record.locks", "Maximum unfinished records per partition of a share group: locked, about to be delivered or waiting for their dead letter. Jobs that are postponed or backing off do not count.", 2000, 100, 4000, 10_000},
	{"session.timeout.ms", "Session timeout of share group members, in milliseconds.", 45_000, 45_000, 60_000, 1<<31 - 1},
	{"heartbeat.interval.ms", "Heartbeat interval of share group members, in milliseconds.", 5000, 5000, 15_000, 1<<31 - 1},
}

func (n shareNumber) key(name string, value int64, documentation string) *ConfigKey {
	return &ConfigKey{Name: name, Type: ConfigInt, Default: strconv.FormatInt(value, 10), check: between(1, n.most), Documentation: documentation}
}

func (n shareNumber) groupKey() *ConfigKey {
	key := n.key("share."+n.name, n.value, n.about)
	key.Synonyms = same("group.share." + n.name)
	return key
}

// The settings of a share group (KIP-932, KIP-1191).
var (
	ShareLockDuration      = shareNumbers[0].groupKey()
	ShareDeliveryLimit     = shareNumbers[1].groupKey()
	ShareRecordLocks       = shareNumbers[2].groupKey()
	ShareSessionTimeout    = shareNumbers[3].groupKey()
	ShareHeartbeatInterval = shareNumbers[4].groupKey()

	ShareOffsetReset = &ConfigKey{Name: "share.auto.offset.reset", Type: ConfigString, Default: "latest", check: offsetReset,
		Documentation: "Where a share group starts in a topic: latest, earliest, or by_duration: and an ISO 8601 duration such as PT1H. Partitions that are added later start at their beginning. The default is earliest in a queue that one of Ringlog's own workers has started."}
	ShareIsolation = &ConfigKey{Name: "share.isolation.level", Type: ConfigString, Default: "read_uncommitted", check: oneOf("read_uncommitted", "read_committed"),
		Documentation: "With read_committed, a share group waits for open transactions and skips aborted ones. That is the default in a queue that one of Ringlog's own workers has started."}
	ShareRenew = &ConfigKey{Name: "share.renew.acknowledge.enable", Type: ConfigBoolean, Default: "true",
		Documentation: "Whether share consumers may renew their locks."}
	ShareDeadLetterTopic = &ConfigKey{Name: "errors.deadletterqueue.topic.name", Type: ConfigString, check: optionalTopicName,
		Documentation: "Topic that gets a dead letter for each record that this share group rejects or gives up on. It needs errors.deadletterqueue.group.enable=true and the broker's errors.deadletterqueue.topic.name.prefix. Without it, the queue itself keeps its dead jobs for a re-drive."}
	ShareDeadLetterCopy = &ConfigKey{Name: "errors.deadletterqueue.copy.record.enable", Type: ConfigBoolean, Default: "false",
		Documentation: "Whether a dead letter includes the key, value and headers of its record. With ACLs, every reader of the dead-letter topic must also be allowed to read the source topic."}
	ShareBackoff = &ConfigKey{Name: "ringlog.share.retry.backoff.ms", Type: ConfigLong, Default: "0", check: between(0, shareDelayMillisMax),
		Documentation: "Pause before a released or expired record is delivered again, in milliseconds. It doubles with each delivery. The default is 1000 in a queue that one of Ringlog's own workers has started."}
	ShareBackoffMax = &ConfigKey{Name: "ringlog.share.retry.backoff.max.ms", Type: ConfigLong, Default: "3600000", check: between(0, shareDelayMillisMax),
		Documentation: "Upper limit of the doubling of ringlog.share.retry.backoff.ms."}
	ShareDelay = &ConfigKey{Name: "ringlog.share.delivery.delay.ms", Type: ConfigLong, Default: "0", check: between(0, shareDelayMillisMax),
		Documentation: "Minimum age of a batch's newest timestamp at its first delivery, in milliseconds. Use message.timestamp.type=LogAppendTime: a future timestamp holds up its partition."}
	ShareOrdering = &ConfigKey{Name: "ringlog.share.ordering", Type: ConfigString, Default: "none", check: oneOf("none", "key"),
		Documentation: "With key, a record is delivered only after all earlier records of its key in the partition are finished."}
)

var shareGroupConfigs = needFeature(FeatureQueues, ShareLockDuration, ShareDeliveryLimit, ShareRecordLocks, ShareSessionTimeout, ShareHeartbeatInterval,
	ShareOffsetReset, ShareIsolation, ShareRenew, ShareDeadLetterTopic, ShareDeadLetterCopy, ShareBackoff, ShareBackoffMax, ShareDelay, ShareOrdering,
	&ConfigKey{Name: "share.assignment.interval.ms", Type: ConfigInt, Default: "1000", check: atLeast(0),
		Documentation: "Accepted without effect: share groups are assigned immediately."})

func needFeature(feature Feature, keys ...*ConfigKey) []*ConfigKey {
	for _, key := range keys {
		key.feature = feature
	}
	return keys
}

var deadLetterPrefix = &ConfigKey{Name: "errors.deadletterqueue.topic.name.prefix", Type: ConfigString, Default: "dlq.", Dynamic: true,
	Documentation: "Prefix that the name of every dead-letter topic must have."}

// shareBrokerConfigs returns the broker's settings for share groups.
func shareBrokerConfigs() []*ConfigKey {
	keys := []*ConfigKey{
		{Name: "ringlog.queue.losses.checked.at.ms", Type: ConfigLong, Default: "0", check: atLeast(0), Dynamic: true, feature: FeatureQueueStarts,
			Documentation: "When you last saw that no queue is missing, in Unix milliseconds. After a later loss of group state, new queues start at the log start."},
		{Name: "group.share.max.size", Type: ConfigInt, Default: "1000", check: between(1, 10_000),
			Documentation: "Maximum members of a share group."},
		{Name: "group.share.max.share.sessions", Type: ConfigInt, Default: "10000", check: atLeast(1),
			Documentation: "Maximum share sessions on this broker. A worker has one on each broker that it fetches from."},
		{Name: "errors.deadletterqueue.auto.create.topics.enable", Type: ConfigBoolean, Default: "false", Dynamic: true,
			Documentation: "Whether a missing dead-letter topic is created when it is needed."},
		deadLetterPrefix,
	}
	for _, n := range shareNumbers {
		keys = append(keys, n.key("group.share."+n.name, n.value, n.about),
			n.key("group.share.min."+n.name, n.min, "The lowest share."+n.name+" that a group may have."),
			n.key("group.share.max."+n.name, n.max, "The highest share."+n.name+" that a group may have."))
	}
	return keys
}

// withShareLimits adds the bounds of shareNumbers to limits.
func withShareLimits(limits map[string]groupLimit) map[string]groupLimit {
	for _, n := range shareNumbers {
		limits["share."+n.name] = groupLimit{"group.share.min." + n.name, "group.share.max." + n.name}
	}
	return limits
}

func optionalTopicName(value string) string {
	if value = strings.TrimSpace(value); value == "" {
		return ""
	}
	if CheckTopicName(value) != nil || strings.HasPrefix(value, "__") {
		return "it must be a topic name that does not start with __"
	}
	return ""
}

var byDuration = regexp.MustCompile(`^by_duration:(?i:P(?:(\d{1,6})D)?(?:T(?:(\d{1,7})H)?(?:(\d{1,9})M)?(?:(\d{1,11}(?:\.\d{1,9})?)S)?)?)$`)

// resetMillis parses by_duration:PnDTnHnMnS.
func resetMillis(value string) (millis int64, ok bool) {
	fields := byDuration.FindStringSubmatch(value)
	if fields == nil {
		return 0, false
	}
	for i, unitMillis := range []float64{86_400_000, 3_600_000, 60_000, 1000} {
		if number, err := strconv.ParseFloat(fields[i+1], 64); err == nil {
			millis, ok = millis+int64(number*unitMillis), true
		}
	}
	return millis, ok
}

func offsetReset(value string) string {
	value = strings.TrimSpace(value)
	if _, ok := resetMillis(value); ok || value == "latest" || value == "earliest" {
		return ""
	}
	return "it must be latest, earliest, or by_duration: and an ISO 8601 duration such as PT1H"
}

// ShareGroupConfig holds the effective settings of a share group on the leaders of its partitions.
type ShareGroupConfig struct {
	LockMillis, DeliveryLimit, RecordLocks       int64
	BackoffMillis, BackoffMaxMillis, DelayMillis int64
	// A new group starts at the beginning with Earliest, ResetMillis ago if that is not negative, and otherwise at the end.
	Earliest                      bool
	ResetMillis                   int64
	ReadCommitted, Renew, Ordered bool
	DeadLetterTopic               string
	DeadLetterCopy                bool
}

// ShareGroup is Queue with Kafka's defaults.
func (d *Defaults) ShareGroup(configs map[string]string) ShareGroupConfig {
	return d.Queue(configs, QueueDefaultsKafka)
}

// Queue returns the effective settings of a share group on which configs are set. It parses text, so keep the result.
func (d *Defaults) Queue(configs map[string]string, defaults QueueDefaults) ShareGroupConfig {
	text := func(key *ConfigKey) string {
		if value, set := configs[key.Name]; set && key.Check(value) == nil { // a later release may allow more
			return strings.TrimSpace(value)
		}
		return strings.TrimSpace(d.DescribeGroup(nil, defaults.Key(key)).Value)
	}
	number := func(key *ConfigKey) int64 {
		value := mustNumber(text(key))
		if limit, bounded := groupLimits[key.Name]; bounded && configs[key.Name] != "" {
			return min(max(value, d.brokerNumber(limit.min)), d.brokerNumber(limit.max))
		}
		return value
	}
	c := ShareGroupConfig{
		LockMillis: number(ShareLockDuration), DeliveryLimit: number(ShareDeliveryLimit), RecordLocks: number(ShareRecordLocks),
		BackoffMillis: number(ShareBackoff), BackoffMaxMillis: number(ShareBackoffMax), DelayMillis: number(ShareDelay),
		Earliest: text(ShareOffsetReset) == "earliest", ResetMillis: -1,
		ReadCommitted: text(ShareIsolation) == "read_committed", Ordered: text(ShareOrdering) == "key",
		Renew:           strings.EqualFold(text(ShareRenew), "true"),
		DeadLetterTopic: text(ShareDeadLetterTopic), DeadLetterCopy: strings.EqualFold(text(ShareDeadLetterCopy), "true"),
	}
	if millis, ok := resetMillis(text(ShareOffsetReset)); ok {
		c.ResetMillis = millis
	}
	return c
}

// checkShareGroup checks the share settings that an alteration touches against each other and against the cluster.
func (d *Defaults) checkShareGroup(image *Image, a *ConfigAlteration) error {
	touches := func(keys ...*ConfigKey) bool {
		return slices.ContainsFunc(a.Changes, func(c ConfigChange) bool {
			return slices.ContainsFunc(keys, func(key *ConfigKey) bool { return key.Name == c.Name })
		})
	}
	configs := a.changed(image.GroupConfigs(a.Group))
	c := d.ShareGroup(configs)
	if touches(ShareBackoff, ShareBackoffMax) && c.BackoffMillis > c.BackoffMaxMillis {
		return &ConfigError{Name: ShareBackoff.Name, Value: strconv.FormatInt(c.BackoffMillis, 10),
			Reason: fmt.Sprintf("it must not exceed %s, which is %d", ShareBackoffMax.Name, c.BackoffMaxMillis)}
	}
	if touches(ShareDeadLetterTopic) && c.DeadLetterTopic != "" {
		if err := d.CheckDeadLetterTopic(image, c.DeadLetterTopic); err != nil {
			return err
		}
	}
	if touches(ShareSessionTimeout, ShareHeartbeatInterval) {
		return d.checkSession(configs, ShareSessionTimeout, ShareHeartbeatInterval)
	}
	return nil
}

// NewCopyTarget returns the dead-letter topic that starts to get copies of a group's records through an alteration, or "".
func (d *Defaults) NewCopyTarget(image *Image, a *ConfigAlteration) string {
	if a.Scope != ConfigOfGroup {
		return ""
	}
	configs := image.GroupConfigs(a.Group)
	before, after := d.ShareGroup(configs), d.ShareGroup(a.changed(configs))
	if !after.DeadLetterCopy || before.DeadLetterCopy && before.DeadLetterTopic == after.DeadLetterTopic {
		return ""
	}
	return after.DeadLetterTopic
}

// TakesDeadLetters reports whether errors.deadletterqueue.group.enable is set on the topic.
func (t *Topic) TakesDeadLetters() bool {
	return strings.EqualFold(strings.TrimSpace(t.Configs["errors.deadletterqueue.group.enable"]), "true")
}

// CheckDeadLetterTopic returns a *ConfigError if share groups may not write to the topic. It need not exist yet.
func (d *Defaults) CheckDeadLetterTopic(image *Image, name string) error {
	prefix := strings.TrimSpace(d.DescribeBroker(deadLetterPrefix).Value)
	topic, exists := image.Topic(name)
	invalid := &ConfigError{Name: ShareDeadLetterTopic.Name, Value: name}
	switch {
	case !strings.HasPrefix(name, prefix):
		invalid.Reason = fmt.Sprintf("it must start with %q (%s)", prefix, deadLetterPrefix.Name)
	case exists && !topic.TakesDeadLetters():
		invalid.Reason = "set errors.deadletterqueue.group.enable=true on that topic"
	case exists && d.Topic(topic).Compact:
		invalid.Reason = "that topic is compacted, which would discard dead letters"
	default:
		return nil
	}
	return invalid
}
