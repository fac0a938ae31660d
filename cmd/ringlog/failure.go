package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/admin/doctor"
	"ringlog/admin/doctor/gather"
	"ringlog/meta"
	"ringlog/perf/wiretap"
)

// exitCode is what scripts go by. The numbers are part of the interface.
type exitCode int

const (
	exitOK          exitCode = 0
	exitFailed      exitCode = 1
	exitUsage       exitCode = 2
	exitUnreachable exitCode = 3
	exitNotFound    exitCode = 4
	exitRefused     exitCode = 5
	exitDamaged     exitCode = 6   // dump --verify found damage, or consume came to it
	exitWarnings    exitCode = 7   // doctor found warnings and no errors
	exitErrors      exitCode = 8   // doctor found errors
	exitInterrupted exitCode = 130 // as shells count SIGINT
)

// failure is how a command ends when it did not do what was asked.
type failure struct {
	code  exitCode
	cause error
	hint  string // what to do next; may be empty
}

func (f *failure) Error() string { return f.cause.Error() }
func (f *failure) Unwrap() error { return f.cause }

// usageErrorf is a failure of the command line itself.
func usageErrorf(format string, arguments ...any) error {
	return &failure{code: exitUsage, cause: fmt.Errorf(format, arguments...)}
}

// usageFailure turns cobra's complaint into a failure that says where help is.
func usageFailure(err error, command *cobra.Command) *failure {
	text := strings.TrimSpace(err.Error())
	if number, is := errors.AsType[*strconv.NumError](err); is {
		text = strings.TrimSuffix(text, number.Error()) + wantedNumber(number)
	}
	if repeated, is := errors.AsType[repeatedFlagError](err); is {
		text = repeated.Error() // pflag adds the value
	}
	hint := "see: " + command.CommandPath() + " --help"
	if arguments := command.Flags().Args(); command.HasAvailableSubCommands() && len(arguments) > 0 {
		command.SuggestionsMinimumDistance = 2 // letters, as cobra has it for what it suggests itself
		if similar := command.SuggestionsFor(arguments[0]); len(similar) > 0 {
			nearest, ok := meta.Nearest(arguments[0], similar)
			if !ok {
				nearest = similar[0] // ls is nearer to list than to anything else, and not near
			}
			hint = "did you mean: " + command.CommandPath() + " " + nearest + "\n" + hint
		}
	}
	if name, is := strings.CutPrefix(text, "unknown flag: --"); is {
		if meant := meantFlag(command, name); meant != "" {
			hint = "did you mean: " + meant + "\n" + hint
		}
	}
	return &failure{code: exitUsage, cause: errors.New(text), hint: hint}
}

// kafkaFlags are what Kafka's own tools call our flags, and with which value where theirs has none.
var kafkaFlags = map[string]string{
	"bootstrap-server": "brokers", "broker-list": "brokers",
	"from-beginning": "from beginning", "offset": "from", "max-messages": "count",
	"compression-codec": "codec", "request-required-acks": "acks",
	"add-config": "set", "delete-config": "unset",
	"to-earliest": "to beginning", "to-latest": "to end", "to-offset": "to", "to-datetime": "to", "by-duration": "to", "shift-by": "shift",
	"port": "kafka-addr", "listeners": "kafka-addr", "log-dirs": "data-dir", "override": "set",
}

// meantFlag is what may be meant by a flag that a command does not have: a flag of its own, a command below it or an argument, which
// in Kafka's tools are flags too. It is empty when nothing is like it.
func meantFlag(command *cobra.Command, name string) string {
	ours, _, _ := strings.Cut(kafkaFlags[name], " ")
	if command.Flags().Lookup(ours) != nil {
		return "--" + kafkaFlags[name]
	}
	for _, below := range command.Commands() {
		if below.Name() == name {
			return below.CommandPath()
		}
	}
	if _, arguments, _ := strings.Cut(command.Use, " "); strings.HasPrefix(arguments, strings.ToUpper(name)) {
		return command.CommandPath() + " " + arguments
	}
	var names []string
	command.Flags().VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	if similar, ok := meta.Nearest(name, names); ok {
		return "--" + similar
	}
	return ""
}

// wantedNumber says what is wrong with the value of a flag in place of strconv,
// whose own words name one of its functions.
func wantedNumber(err *strconv.NumError) string {
	if errors.Is(err, strconv.ErrRange) {
		return "out of range"
	}
	return "not an integer"
}

// reportFailure prints a failure to standard error, in the form asked for.
func (app *application) reportFailure(f *failure) {
	if app.json {
		line, err := json.Marshal(struct {
			Error    string   `json:"error"`
			Hint     string   `json:"hint,omitempty"`
			ExitCode exitCode `json:"exit_code"`
		}{f.Error(), f.hint, f.code})
		if err == nil {
			fmt.Fprintf(app.errorOutput, "%s\n", escapeControls(string(line)))
			return
		}
	}
	fmt.Fprintf(app.errorOutput, "ringlog: %s\n", escapeControls(f.Error()))
	for line := range strings.Lines(escapeControls(f.hint)) {
		fmt.Fprintf(app.errorOutput, "  %s\n", strings.TrimSuffix(line, "\n"))
	}
}

// explain gives any error of a command its exit code and what to do next.
func (app *application) explain(err error) error {
	var f *failure
	if errors.As(err, &f) {
		return f
	}
	var kafka *kerr.Error
	switch {
	case errors.Is(err, context.Canceled):
		return &failure{code: exitInterrupted, cause: errors.New("interrupted")}
	case errors.As(err, &kafka):
		return app.logins.explain(explainKafka(err, kafka))
	case closedByBroker(err):
		return &failure{exitUnreachable, fmt.Errorf("a broker at %s closed the connection: %w", app.brokers, err), closedMidwayHint}
	case isUnreachable(err):
		if f := app.silence(err); f != nil {
			return f
		}
		return &failure{exitUnreachable, fmt.Errorf("no response from a broker at %s: %w", app.brokers, err), unreachableHint}
	}
	return &failure{code: exitFailed, cause: err, hint: deniedHint(err)}
}

// deniedHint says as whom a command can do what the system refused to this user. It is empty when err is no such refusal of a
// file.
func deniedHint(err error) string {
	refused, is := errors.AsType[*fs.PathError](err)
	if !is || !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	if owner := gather.DeniedBy(err); owner != "" {
		return fmt.Sprintf("it belongs to user %s: run the same command as that user: %s", owner, doctor.AsUser(owner, "…"))
	}
	return "check the permissions of " + refused.Path + " and its parent directories"
}

// isUnreachable says whether an error means that nobody answered, as opposed to
// answering with an error.
func isUnreachable(err error) bool {
	var operation *net.OpError
	var name *net.DNSError
	return errors.As(err, &operation) || errors.As(err, &name) || errors.Is(err, io.EOF) ||
		errors.Is(err, context.DeadlineExceeded)
}

// closedByBroker excludes errors of files and pipes, such as a closed standard output.
func closedByBroker(err error) bool { return isUnreachable(err) && wiretap.ClosedByPeer(err) }

const closedMidwayHint = "the broker has stopped, or has rejected the request, for example for its size: its log says why"

// refusal is what a broker answers when it does not do what it was asked for.
type refusal struct {
	code *kerr.Error
	// message is the broker's own sentence, which says more than what clients know of the code, and sometimes something
	// else: INVALID_PARTITIONS stands for "below 1" and comes when there are as many already. It may be empty.
	message string
}

// Error implements error.
func (r *refusal) Error() string {
	if r.message == "" {
		return r.code.Error()
	}
	return r.message + " (" + r.code.Message + ")"
}

// Unwrap implements errors.Unwrap.
func (r *refusal) Unwrap() error { return r.code }

// brokerError joins an error code with the broker's own sentence about it.
func brokerError(err error, message string) error {
	if code, is := errors.AsType[*kerr.Error](err); is && message != "" {
		return &refusal{code, message}
	}
	return err
}

const unreachableHint = "to start a broker: ringlog serve\n" + otherAddressHint

const otherAddressHint = "to use another address: --brokers host:port, or RINGLOG_BROKERS=host:port"

// sentenceFirst reads like the error that it wraps, but has the name of Kafka's code, which is for looking it up, behind the sentence
// about it.
type sentenceFirst struct {
	error
	code *kerr.Error
}

func (s *sentenceFirst) Error() string {
	return strings.ReplaceAll(s.error.Error(), s.code.Error(), strings.TrimSuffix(s.code.Description, ".")+" ("+s.code.Message+")")
}

func (s *sentenceFirst) Unwrap() error { return s.error }

// inWords is what an error says, with the name of Kafka's code, if it has one, behind the sentence.
func inWords(err error) string {
	if code, is := errors.AsType[*kerr.Error](err); is {
		return (&sentenceFirst{err, code}).Error()
	}
	return err.Error()
}

// explainKafka says what a broker's error code means for the person at the
// keyboard.
func explainKafka(err error, kafka *kerr.Error) *failure {
	f := &failure{code: exitRefused, cause: &sentenceFirst{err, kafka}, hint: kafkaHints[kafka.Code]}
	for _, reason := range reasonHints {
		if reason.code == kafka.Code && strings.Contains(err.Error(), reason.phrase) {
			f.hint = reason.hint
			break
		}
	}
	switch {
	case errors.Is(kafka, kerr.UnknownTopicOrPartition), errors.Is(kafka, kerr.UnknownTopicID):
		f.code = exitNotFound
	case f.hint == "" && kafka.Retriable:
		f.hint = "the error may be temporary: try again"
	}
	return f
}

// reasonHints say what to do where a code has several reasons: by words of Ringlog's and of Kafka's sentences.
var reasonHints = []struct {
	code         int16
	phrase, hint string
}{
	{kerr.KafkaStorageError.Code, "no space left", "when the disk is full: delete topics, run ringlog topic trim or free other space; writes resume automatically"},
	{kerr.KafkaStorageError.Code, "quota exceeded", "raise the disk quota, or free space: delete topics or run ringlog topic trim"},
	{kerr.InvalidTopicException.Code, "collides", "choose a name that differs in more than . and _"},
	{kerr.InvalidTopicException.Code, "offsets of all groups", "list groups: ringlog group list"},
	{kerr.InvalidTopicException.Code, "by the broker alone", "no action needed: the broker manages this topic"},
	{kerr.InvalidPartitions.Code, "would not be an increase", "the partition count cannot be reduced\n" +
		"create a smaller topic and copy the records: ringlog consume OLD --until end --json | ringlog produce NEW --input json"},
	{kerr.InvalidPartitions.Code, "already has", "there is nothing to do"},
	{kerr.InvalidReplicationFactor.Code, "larger than 0", "omit --replication-factor to use the broker's default"},
	{kerr.InvalidConfig.Code, "there is no topic configuration", "list topic settings: ringlog settings --topic"},
	{kerr.InvalidConfig.Code, "it is more than", "set both to consistent values; for the defaults: ringlog settings --topic"},
	{kerr.InvalidRequest.Code, "there is no broker configuration", "list broker settings: ringlog settings"},
	{kerr.InvalidConfig.Code, "committed offsets", "see when offsets expire: ringlog config get broker 1 offsets.retention.minutes"},
}

var kafkaHints = map[int16]string{
	kerr.UnknownTopicOrPartition.Code: "list topics: ringlog topic list",
	kerr.UnknownTopicID.Code:          "the topic was deleted; if it has been recreated, run this command again",
	kerr.TopicAlreadyExists.Code:      "to ignore existing topics: --if-not-exists",
	kerr.InvalidTopicException.Code:   "a topic's name has 1 to 249 of the characters a-z A-Z 0-9 . _ -",
	kerr.InvalidPartitions.Code:       "ask for 1 or more partitions",
	kerr.InvalidReplicationFactor.Code: "the replication factor exceeds the number of brokers: " +
		"omit --replication-factor to use the broker's default",
	kerr.InvalidConfig.Code: "for names and values, see ringlog settings --topic (topics) or ringlog settings (brokers)",
	kerr.MessageTooLarge.Code: "the limits are the topic's max.message.bytes and this command's --batch-bytes; " +
		"store large payloads elsewhere and send a reference",
	kerr.RecordListTooLarge.Code:           "send smaller batches: --batch-bytes",
	kerr.NotEnoughReplicas.Code:            "fewer replicas are in sync than the topic's min.insync.replicas: wait for brokers to return",
	kerr.NotEnoughReplicasAfterAppend.Code: "the records are stored, but not on min.insync.replicas brokers: sending them again may store them twice",
	kerr.InvalidTimestamp.Code:             "the topic takes timestamps within message.timestamp.before.max.ms and message.timestamp.after.max.ms of now",
	kerr.KafkaStorageError.Code: "the broker's log says why\n" +
		"to find corrupt files, on the broker's machine: ringlog dump --verify --live\n" +
		"a full or failed disk also shows in the health check: http://" + defaultAdmin + "/healthz by default",
	kerr.SaslAuthenticationFailed.Code: "check the user, password and SASL mechanism: --command-config, or -X user=NAME -X pass=PASSWORD",
	kerr.InvalidRecord.Code:            "a compacted topic requires a key; for other causes, see the message above",
	kerr.OffsetOutOfRange.Code:         "show the valid offsets: ringlog topic describe TOPIC",
	kerr.CorruptMessage.Code:           "the data was corrupted in transit or on disk: see the broker's log",
}
