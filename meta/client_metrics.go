package meta

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	metricsSubscriptionsMax         = 256
	metricsSubscriptionNameBytesMax = 255
)

// MetricsSubscription asks clients to push metrics (KIP-714). Immutable.
type MetricsSubscription struct {
	Name    string
	Configs map[string]string // never empty
}

func compareSubscriptionName(s *MetricsSubscription, name string) int {
	return strings.Compare(s.Name, name)
}

// MetricsSubscriptions returns all subscriptions in name order. The caller must not change the result.
func (i *Image) MetricsSubscriptions() []*MetricsSubscription { return i.subscriptions }

// MetricsSubscription returns a subscription, without Configs if it does not exist.
func (i *Image) MetricsSubscription(name string) MetricsSubscription {
	if at, found := slices.BinarySearchFunc(i.subscriptions, name, compareSubscriptionName); found {
		return *i.subscriptions[at]
	}
	return MetricsSubscription{Name: name}
}

// AlterMetricsSubscription creates or changes a subscription, and deletes one that has no setting left. Its result is
// an Applied.
type AlterMetricsSubscription struct {
	Name string
	// Replace unsets what Changes does not name.
	Replace bool
	// Changes have no Base: lists start empty.
	Changes []ConfigChange
}

const kindAlterSubscription commandKind = 192

func (AlterMetricsSubscription) kind() commandKind { return kindAlterSubscription }

// outcome returns the settings after the command.
func (command AlterMetricsSubscription) outcome(image *Image) (map[string]string, error) {
	if command.Name == "" || len(command.Name) > metricsSubscriptionNameBytesMax {
		return nil, fmt.Errorf("%w: a subscription name must have 1 to %d bytes", ErrInvalidRequest, metricsSubscriptionNameBytesMax)
	}
	before := image.MetricsSubscription(command.Name).Configs
	after := (&ConfigAlteration{Replace: command.Replace, Changes: command.Changes}).changed(before)
	if before == nil && len(after) > 0 && len(image.subscriptions) >= metricsSubscriptionsMax {
		return nil, fmt.Errorf("%w: the limit of %d client metrics subscriptions is reached", ErrInvalidRequest, metricsSubscriptionsMax)
	}
	return after, nil
}

func (command AlterMetricsSubscription) apply(c *change) (Result, error) {
	configs, err := command.outcome(c.next)
	switch {
	case err != nil:
		return nil, err
	case maps.Equal(configs, c.next.MetricsSubscription(command.Name).Configs):
	case len(configs) == 0:
		c.next.subscriptions = without(c.next.subscriptions, command.Name, compareSubscriptionName)
	default:
		c.next.subscriptions = with(c.next.subscriptions, command.Name, compareSubscriptionName, &MetricsSubscription{command.Name, configs})
	}
	return c.applied(), nil
}

func (command AlterMetricsSubscription) encode(e *encoder) {
	e.text(command.Name)
	e.boolean(command.Replace)
	encodeList(e, command.Changes, func(c ConfigChange) {
		e.text(c.Name)
		e.unsigned(uint64(c.Op))
		e.text(c.Value)
	})
}

func decodeAlterSubscription(d *decoder) Command {
	return AlterMetricsSubscription{d.text(), d.boolean(), decodeList(d, func() ConfigChange {
		return ConfigChange{Name: d.text(), Op: ConfigOp(d.enum("operation", uint64(ConfigSubtract))), Value: d.text()}
	})}
}

func hasSubscriptions(image *Image) bool { return len(image.subscriptions) > 0 }

func encodeSubscriptions(e *encoder, image *Image) {
	encodeList(e, image.subscriptions, func(s *MetricsSubscription) {
		e.text(s.Name)
		e.texts(s.Configs)
	})
}

func decodeSubscriptions(d *decoder, image *Image) {
	last := ""
	image.subscriptions = decodeList(d, func() *MetricsSubscription {
		s := &MetricsSubscription{d.text(), d.texts()}
		if s.Name <= last || len(s.Configs) == 0 {
			d.fail("a subscription is empty or out of order")
		}
		last = s.Name
		return s
	})
}
