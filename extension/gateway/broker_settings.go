package gateway

import (
	"context"

	"ringlog/extension"
	"ringlog/meta"
)

// BrokerSetting is what DescribeConfigs reports of one setting. It is sent between nodes.
type BrokerSetting struct {
	Name          string `json:"name"`
	Documentation string `json:"documentation"`
	Dynamic       bool   `json:"dynamic"`
	Secret        bool   `json:"secret"`
	// Values starts with the one that applies. Those of a secret are empty.
	Values []SettingValue `json:"values"`
	// SupersededBy names the setting that applies in place of this one, as log.retention.ms does for log.retention.hours.
	SupersededBy string `json:"superseded_by,omitempty"`
}

// SettingValue is a value with its source: broker, cluster, static or default.
type SettingValue struct {
	Value  string `json:"value"`
	Source string `json:"source"`
}

var settingSources = map[meta.ConfigSource]string{
	meta.ConfigSourceBrokerDynamic: "broker", meta.ConfigSourceEveryBroker: "cluster", meta.ConfigSourceBroker: "static", meta.ConfigSourceDefault: "default",
}

// SettingChange sets a dynamic setting, or resets it if Value is nil. It is sent between nodes.
type SettingChange struct {
	Name  string
	Value *string
}

func (c SettingChange) alteration(node int32) meta.ConfigAlteration {
	change := meta.ConfigChange{Name: c.Name, Op: meta.ConfigDelete}
	if c.Value != nil {
		change.Op, change.Value = meta.ConfigSet, *c.Value
	}
	return meta.ConfigAlteration{Scope: meta.ConfigOfBroker, Broker: node, Changes: []meta.ConfigChange{change}}
}

// BrokerSettings describes the settings of a broker, or with meta.EveryBroker the possible cluster defaults.
func (o *Operator) BrokerSettings(ctx context.Context, node int32) (settings []BrokerSetting, err error) {
	const op, resource, name = meta.OpDescribeConfigs, meta.ACLCluster, meta.ClusterResourceName
	err = o.do(ctx, func(ctx context.Context) error {
		if err := o.caller.Explain(o.caller.Authorize(op, resource, name), op, resource, name); err != nil {
			return err
		}
		if node == meta.EveryBroker {
			settings = clusterDefaults(o.g.Broker.Image())
			return nil
		}
		if err := o.g.checkRegistered(node); err != nil {
			return err
		}
		response, err := o.g.calls.settings.call(ctx, node, message[struct{}]{})
		settings = response.Body
		return err
	})
	return settings, err
}

func (g *Gateway) checkRegistered(node int32) error {
	if _, ok := g.Broker.Image().Broker(node); !ok {
		return fail(extension.ErrNotFound, "there is no broker %d", node)
	}
	return nil
}

func clusterDefaults(image *meta.Image) []BrokerSetting {
	values := meta.DescribeEveryBroker(image)
	for _, key := range meta.BrokerConfigKeys() {
		if _, set := image.BrokerConfigs(meta.EveryBroker)[key.Name]; key.Dynamic && !set {
			values = append(values, meta.ConfigValue{Key: key})
		}
	}
	return settingsOf(values)
}

func (g *Gateway) serveSettings(context.Context, message[struct{}]) (message[[]BrokerSetting], error) {
	defaults := g.Broker.Defaults()
	values := defaults.DescribeInert()
	for _, key := range meta.BrokerConfigKeys() {
		values = append(values, defaults.DescribeBroker(key))
	}
	return message[[]BrokerSetting]{Body: settingsOf(values)}, nil
}

func settingsOf(values []meta.ConfigValue) (settings []BrokerSetting) {
	sources := map[string]meta.ConfigSource{}
	for _, v := range values {
		sources[v.Key.Name] = v.Source
	}
	for _, v := range values {
		setting := BrokerSetting{Name: v.Key.Name, Documentation: v.Key.Documentation, Dynamic: v.Key.Dynamic, Secret: v.Key.Sensitive, Values: []SettingValue{}}
		if winner, superseded := meta.SupersededBy(v.Key.Name, sources); superseded {
			setting.SupersededBy = winner.Name
		}
		for _, layer := range v.Synonyms {
			if setting.Secret {
				layer.Value = ""
			}
			setting.Values = append(setting.Values, SettingValue{layer.Value, settingSources[layer.Source]})
		}
		settings = append(settings, setting)
	}
	return settings
}

// ConfigureBroker changes a setting of a broker, or with meta.EveryBroker the cluster default. As with a Kafka client,
// that broker validates the change, since only it knows its disks and its static settings.
func (o *Operator) ConfigureBroker(ctx context.Context, node int32, change SettingChange) error {
	return o.do(ctx, func(ctx context.Context) (err error) {
		if err := o.authorize(meta.OpAlterConfigs, meta.ACLCluster, meta.ClusterResourceName); err != nil {
			return err
		}
		// The broker would report success for resetting such a name, and its error for setting it may quote a password.
		if key, known := meta.AcceptedBrokerConfigKey(change.Name); !known || !key.Dynamic {
			return fail(extension.ErrInvalid, "%.128q is not a setting that can change while the broker runs", change.Name)
		}
		if name, winner, found := meta.SupersededChange(o.g.Broker.Image().BrokerConfigs(node), change.alteration(node).Changes); found {
			return fail(extension.ErrInvalid, "%s would have no effect, because %s is set and takes precedence: change or reset that setting", name, winner)
		}
		if node == meta.EveryBroker {
			err = o.g.configure(ctx, change.alteration(node))
		} else if err = o.g.checkRegistered(node); err == nil {
			_, err = o.g.calls.configure.call(ctx, node, message[SettingChange]{Body: change})
		}
		if err == nil {
			o.session.security.AuditBrokerConfig(change.alteration(node))
		}
		return err
	})
}

func (g *Gateway) serveConfigure(ctx context.Context, request message[SettingChange]) (message[struct{}], error) {
	return message[struct{}]{}, g.configure(ctx, request.Body.alteration(g.Broker.NodeID()))
}

func (g *Gateway) configure(ctx context.Context, alteration meta.ConfigAlteration) error {
	results, err := g.Broker.AlterConfigs(ctx, []meta.ConfigAlteration{alteration}, false)
	if err != nil {
		return err
	}
	return results[0]
}
