package kafka

// The resource type BROKER_LOGGER (KIP-412) changes the log level of the node that gets the request, until its restart.
// Ringlog has one logger, which has the name of Kafka's root logger.

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"

	"ringlog/broker"
	"ringlog/meta"
)

var rootLogger = &meta.ConfigKey{Name: "root", Type: meta.ConfigString, Dynamic: true,
	Documentation: "Lowest level that is logged: DEBUG, INFO, WARN or ERROR. A change lasts until the node restarts."}

// logLevels maps Kafka's levels to the nearest of Ringlog's.
var logLevels = map[string]slog.Level{
	"TRACE": slog.LevelDebug, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo, "WARN": slog.LevelWarn, "WARNING": slog.LevelWarn,
	"ERROR": slog.LevelError, "FATAL": slog.LevelError,
}

var errForeignLogger = errors.New("the program that embeds this broker sets its log level")

// checkOwnNode rejects a resource name that is not the id of this node.
func (p *Protocol) checkOwnNode(name string) error {
	if id := p.broker.NodeID(); name != strconv.Itoa(int(id)) {
		return fmt.Errorf("%w: unexpected broker id, expected %d, but received %q", broker.ErrUnknownBroker, id, clip(name))
	}
	return nil
}

func (p *Protocol) describeLoggers(node string) ([]meta.ConfigValue, error) {
	if err := p.checkOwnNode(node); err != nil || p.logLevel == nil {
		return nil, err
	}
	return []meta.ConfigValue{{Key: rootLogger, Value: p.logLevel.Level().String(), Source: meta.ConfigSourceLogger}}, nil
}

// alterLoggers sets the level. Deleting it restores the level that the node started with.
func (c *call) alterLoggers(node string, a *meta.ConfigAlteration, validateOnly bool) error {
	p := c.session.protocol
	if err := p.checkOwnNode(node); err != nil {
		return err
	}
	if a.Replace {
		return fmt.Errorf("%w: loggers can be changed only with IncrementalAlterConfigs", errInvalidRequest)
	}
	if p.logLevel == nil {
		return fmt.Errorf("%w: %w", errInvalidRequest, errForeignLogger)
	}
	level := p.logLevel.Initial()
	for _, change := range a.Changes {
		named, known := logLevels[strings.ToUpper(change.Value)]
		switch {
		case change.Name != rootLogger.Name:
			return fmt.Errorf("%w: logger %q does not exist; the only logger is %s", meta.ErrInvalidConfig, clip(change.Name), rootLogger.Name)
		case change.Op == meta.ConfigDelete:
		case change.Op != meta.ConfigSet:
			return fmt.Errorf("%w: %s is not allowed for loggers", errInvalidRequest, change.Op)
		case !known:
			return fmt.Errorf("%w: log level %q is not DEBUG, INFO, WARN or ERROR", meta.ErrInvalidConfig, clip(change.Value))
		default:
			level = named
		}
	}
	if validateOnly || len(a.Changes) == 0 {
		return nil
	}
	p.logLevel.Set(level)
	p.unleveledLogger.Info("log level changed until the next restart", "to", level.String())
	c.access().AuditLogLevel(p.broker.NodeID(), level)
	return nil
}
