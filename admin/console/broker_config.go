package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"ringlog/extension"
	"ringlog/extension/gateway"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

// allBrokers names the cluster defaults, as on the command line.
const allBrokers = "all"

type brokerConfig struct {
	// Broker is an id or "all".
	Broker  string  `json:"broker"`
	Brokers []int32 `json:"brokers"`
	*rowList[brokerSettingRow]
}

type brokerSettingRow struct {
	gateway.BrokerSetting
	// OverriddenBy lists the brokers with a dynamic value of their own, for a cluster default.
	OverriddenBy []int32 `json:"overridden_by,omitempty"`
}

// Effective is the value that applies. Its source is "" if there is none.
func (s brokerSettingRow) Effective() settingRow {
	if len(s.Values) == 0 {
		return settingRow{}
	}
	return settingRow{Name: s.Name, Value: s.Values[0].Value, Source: s.Values[0].Source}
}

func parseConfigTarget(text string) (int32, error) {
	if text == allBrokers {
		return meta.EveryBroker, nil
	}
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, invalid("broker must be an id or %q", allBrokers)
	}
	return int32(id), nil
}

// brokerConfig lists the settings of this broker unless another is named, starting with those that were changed.
func (c *Console) brokerConfig(r *request) (*brokerConfig, error) {
	config := &brokerConfig{Broker: r.text("broker")}
	for _, b := range r.image.Brokers() {
		if config.Brokers = append(config.Brokers, b.ID); config.Broker == "" && b.ID == c.Broker().NodeID() {
			config.Broker = fmt.Sprint(b.ID)
		}
	}
	config.Broker = cmp.Or(config.Broker, allBrokers)
	node, err := parseConfigTarget(config.Broker)
	if err != nil {
		return nil, err
	}
	settings, err := c.operator(r).BrokerSettings(r.ctx, node)
	if cause, failed := errors.AsType[*extension.Error](err); failed {
		return nil, &failure{cmp.Or(statuses[cause.Code], http.StatusServiceUnavailable), cause.Message}
	}
	var rows []brokerSettingRow
	matches := r.matcher()
	for _, setting := range settings {
		row := brokerSettingRow{BrokerSetting: setting}
		for _, id := range config.Brokers {
			if _, set := r.image.BrokerConfigs(id)[row.Name]; set && node == meta.EveryBroker {
				row.OverriddenBy = append(row.OverriddenBy, id)
			}
		}
		if matches(row.Name) {
			rows = append(rows, row)
		}
	}
	rank := map[string]int{"broker": -3, "cluster": -2, "static": -1}
	slices.SortFunc(rows, func(a, b brokerSettingRow) int {
		return cmp.Or(rank[a.Effective().Source]-rank[b.Effective().Source], cmp.Compare(a.Name, b.Name))
	})
	config.rowList, err = listOf(r, rows)
	return config, err
}

// DynamicSetting returns the setting that a form is about, or nil if it cannot be changed. The value is then not shown,
// because it may be a password.
func (r *request) DynamicSetting() *meta.ConfigKey {
	if key, known := meta.AcceptedBrokerConfigKey(r.text("name")); known && key.Dynamic && !key.Sensitive {
		return key
	}
	return nil
}

func setBrokerConfigCommand(r *request) commandLine {
	value := "VALUE"
	if r.DynamicSetting() != nil {
		value = r.text("value")
	}
	return cli("config", "set", "broker").operands(r.text("broker"), r.text("name")+"="+value)
}

func resetBrokerConfigCommand(r *request) commandLine {
	return cli("config", "set", "broker", "--unset", r.text("name")).operands(r.text("broker"))
}

func (c *Console) setBrokerConfig(r *request) (*outcome, error) {
	if !r.form.Has("value") {
		return nil, invalid("value is required")
	}
	value, err := units.EnteredSetting(r.text("name"), r.text("value"))
	if err != nil {
		return nil, invalid("the value: %.300v", err)
	}
	return c.configureBroker(r, &value)
}

func (c *Console) resetBrokerConfig(r *request) (*outcome, error) { return c.configureBroker(r, nil) }

func (c *Console) configureBroker(r *request, value *string) (*outcome, error) {
	node, err := parseConfigTarget(r.text("broker"))
	if err == nil {
		err = c.operator(r).ConfigureBroker(r.ctx, node, gateway.SettingChange{Name: r.text("name"), Value: value})
	}
	return &outcome{next: link("broker-config", "broker", r.text("broker"), "q", r.text("name"))}, err
}
