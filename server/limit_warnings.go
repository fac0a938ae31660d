package server

import (
	"fmt"
	"math"
	"strconv"
)

// listenerWarnings covers an advertised address that the default listener does not serve. The default stays on
// loopback all the same, so that an upgrade exposes no broker.
func (r *resolved) listenerWarnings() []SettingWarning {
	advertised := r.advertise(r.listen)
	if !r.defaultListener || r.KafkaAddr != defaultKafkaAddr || r.advertised == (address{}) || advertised.clashes(r.listen) {
		return nil
	}
	return []SettingWarning{{"listeners", fmt.Sprintf("it is not set, so the broker listens only on %s, but advertised.listeners is %s", r.listen, advertised),
		"clients cannot connect to the advertised address, unless something forwards it",
		fmt.Sprintf("set listeners=PLAINTEXT://:%d to listen on all interfaces, or listeners=PLAINTEXT://%s behind a proxy", advertised.port, r.listen), true}}
}

// batchLimitWarnings covers a message.max.bytes that another limit undercuts. Kafka starts with one too.
func (r *resolved) batchLimitWarnings() []SettingWarning {
	const setting = "message.max.bytes"
	wanted := r.integer(setting)
	stored := r.budget.batchBytesMax()
	limit, cause, remedy := stored, "memory", "raise memory, or lower "+setting
	switch {
	case int64(r.frameBytes) < stored:
		limit, cause, remedy = int64(r.frameBytes), "socket.request.max.bytes", "raise socket.request.max.bytes, or lower "+setting
	case stored == budget{TailBytes: math.MaxInt64}.batchBytesMax():
		cause, remedy = "the storage engine", "lower "+setting
	}
	if r.isController() || wanted <= limit {
		return nil
	}
	return []SettingWarning{{Setting: setting, Problem: fmt.Sprintf("%d is more than %s allows", wanted, cause),
		Consequence: fmt.Sprintf("the effective limit is %d bytes", limit), Remedy: remedy}}
}

// capOffsetMetadata lowers an offset.metadata.max.bytes that Kafka accepts, but that no stored offset can reach.
func (c *Config) capOffsetMetadata(name, value string) string {
	wanted, err := strconv.ParseInt(value, 10, 32)
	if name != "offset.metadata.max.bytes" || err != nil || wanted <= math.MaxInt16 {
		return value
	}
	c.noteValue(name, &SettingWarning{Setting: name, Problem: fmt.Sprintf("%d is more than the format of offsets allows", wanted),
		Consequence: fmt.Sprintf("the effective limit is %d bytes", math.MaxInt16), Remedy: "lower " + name})
	return strconv.Itoa(math.MaxInt16)
}
