package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/security"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

func newConfig(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "config",
		Short: "Show and change the configuration of topics, brokers and groups",
		Long: `Show and change the configuration of topics, brokers and groups. The target is
topic NAME, group NAME, broker ID, broker all for the cluster-wide defaults,
or client-metrics NAME for a subscription.`,
		Example: `  ringlog config list topic orders
  ringlog config get broker 1 log.retention.ms
  ringlog config set broker all log.retention.ms=86400000`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newConfigList(app), newConfigGet(app), newConfigSet(app))
	return command
}

// configTarget is a topic or broker whose configuration is meant.
type configTarget struct {
	kind kmsg.ConfigResourceType
	name string // "" is all brokers
}

// everyBroker is how the command line names all brokers.
const everyBroker = "all"

// parseTarget reads the two words that name a topic or broker.
func parseTarget(kind, name string) (configTarget, error) {
	switch kind {
	case "topic":
		return configTarget{kmsg.ConfigResourceTypeTopic, name}, nil
	case "group":
		return configTarget{kmsg.ConfigResourceTypeGroupConfig, name}, nil
	case "client-metrics":
		return configTarget{kmsg.ConfigResourceTypeClientMetrics, name}, nil
	case "broker":
		if name == everyBroker {
			return configTarget{kind: kmsg.ConfigResourceTypeBroker}, nil
		}
		if _, err := strconv.ParseInt(name, 10, 32); err != nil {
			return configTarget{}, usageErrorf("%q is neither a broker's id nor %q", name, everyBroker)
		}
		return configTarget{kmsg.ConfigResourceTypeBroker, name}, nil
	}
	return configTarget{}, &failure{exitUsage, fmt.Errorf("%q is not topic, broker or group", kind),
		"start with the target: topic NAME, group NAME, client-metrics NAME, broker ID, or broker " + everyBroker}
}

// targetFirst demands that the arguments begin with what they are about, before it asks for others: who leaves that out has given a name,
// and would be told that one is missing.
func targetFirst(others cobra.PositionalArgs) cobra.PositionalArgs {
	return func(command *cobra.Command, arguments []string) error {
		if len(arguments) > 0 && arguments[0] != "topic" && arguments[0] != "broker" && arguments[0] != "group" && arguments[0] != "client-metrics" {
			_, err := parseTarget(arguments[0], "")
			return err
		}
		return others(command, arguments)
	}
}

func (t configTarget) String() string {
	switch {
	case t.kind == kmsg.ConfigResourceTypeTopic:
		return fmt.Sprintf("topic %q", t.name)
	case t.kind == kmsg.ConfigResourceTypeGroupConfig:
		return fmt.Sprintf("group %q", t.name)
	case t.kind == kmsg.ConfigResourceTypeClientMetrics:
		return fmt.Sprintf("subscription %q", t.name)
	case t.name == "":
		return "all brokers"
	}
	return "broker " + t.name
}

// words are the two that name the target on a command line.
func (t configTarget) words() string {
	if t.kind == kmsg.ConfigResourceTypeTopic {
		return "topic " + t.name
	}
	if t.kind == kmsg.ConfigResourceTypeGroupConfig {
		return "group " + printable(t.name)
	}
	if t.kind == kmsg.ConfigResourceTypeClientMetrics {
		return "client-metrics " + printable(t.name)
	}
	return "broker " + cmp.Or(t.name, everyBroker)
}

// unanswered says why a question about a broker was not answered: it may be none of the cluster. Else it returns err.
func (t configTarget) unanswered(ctx context.Context, admin *kadm.Client, err error) error {
	if t.kind != kmsg.ConfigResourceTypeBroker || t.name == "" {
		return err
	}
	metadata, askErr := admin.BrokerMetadata(ctx)
	if askErr != nil {
		return err
	}
	var ids []string
	for _, id := range metadata.Brokers.NodeIDs() {
		ids = append(ids, strconv.Itoa(int(id)))
	}
	if slices.Contains(ids, t.name) {
		return err
	}
	return &failure{exitNotFound, fmt.Errorf("there is no broker %s", t.name), "there are: " + strings.Join(ids, ", ")}
}

// refused says why a broker did not make changes. Much of what ringlog settings lists cannot change while it runs.
func (t configTarget) refused(alterations []kadm.AlterConfig, err error) error {
	if t.kind == kmsg.ConfigResourceTypeBroker {
		for _, change := range alterations {
			if _, isDynamic := meta.BrokerConfigKey(change.Name); !isDynamic && !brokerExplains(change.Name) && slices.Contains(settingNames(), change.Name) {
				return &failure{exitRefused, fmt.Errorf("%s: %s is read at startup and cannot be changed dynamically", t, change.Name),
					"restart with: ringlog serve --set " + change.Name + "=VALUE, or set it in the --config file"}
			}
		}
	}
	err = fmt.Errorf("%s: %w", t, err)
	if t.outsideKadm() && errors.Is(err, kerr.InvalidConfig) { // ringlog settings covers only brokers and topics
		f := explainKafka(err, kerr.InvalidConfig)
		f.hint = "for names and values: ringlog config list " + t.words() + " --all-configs"
		return f
	}
	return err
}

// brokerExplains reports whether a setting can take effect without a restart, so that the broker's own error is the better one.
func brokerExplains(name string) bool {
	return name == logLevelSetting || security.IsRenewalSetting("listener.name.any."+name)
}

// configReport is all that a broker tells of one configuration.
type configReport struct {
	Name          string         `json:"name"`
	Value         *string        `json:"value"` // null: there is none, or it is a secret
	Source        string         `json:"source"`
	Type          string         `json:"type"`
	ReadOnly      bool           `json:"read_only"`
	Sensitive     bool           `json:"sensitive"`
	Documentation string         `json:"documentation,omitempty"`
	Synonyms      []configSource `json:"synonyms"` // all values that there are, the one that holds first
	// SupersededBy names the broker setting that applies in place of this one.
	SupersededBy string `json:"superseded_by,omitempty"`
}

// configSource is one of the values that stand behind a configuration.
type configSource struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

// describe asks for configurations of a target; no names are all.
func (app *application) describe(ctx context.Context, target configTarget, names []string) ([]configReport, error) {
	client, err := app.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	describe := describeResource
	if target.kind == kmsg.ConfigResourceTypeBroker {
		describe = describeBroker
	}
	reports, err := describe(ctx, client, target, names)
	if err == nil && target.kind == kmsg.ConfigResourceTypeBroker && target.name != "" && (len(names) == 0 || slices.Contains(names, logLevelSetting)) {
		reports = append(reports, describeLogLevel(ctx, client, target.name)...)
	}
	slices.SortFunc(reports, func(a, b configReport) int { return strings.Compare(a.Name, b.Name) })
	return reports, err
}

func describeResource(ctx context.Context, client *kgo.Client, target configTarget, names []string) ([]configReport, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.IncludeSynonyms, request.IncludeDocumentation = true, true
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName, resource.ConfigNames = target.kind, target.name, names
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, target.unanswered(ctx, kadm.NewClient(client), fmt.Errorf("describing the configuration of %s: %w", target, err))
	}
	described := response.Resources[0]
	if err := kerr.ErrorForCode(described.ErrorCode); err != nil {
		if target.kind == kmsg.ConfigResourceTypeTopic && isMissing(err) {
			return nil, topicFailure(ctx, kadm.NewClient(client), target.name, err)
		}
		return nil, fmt.Errorf("configuration of %s: %w", target, brokerError(err, textOf(described.ErrorMessage)))
	}
	reports := []configReport{}
	for _, config := range described.Configs {
		report := configReport{Name: config.Name, Value: config.Value, Source: strings.ToLower(config.Source.String()), Type: strings.ToLower(config.ConfigType.String()),
			ReadOnly: config.ReadOnly, Sensitive: config.IsSensitive, Documentation: textOf(config.Documentation), Synonyms: []configSource{}}
		for _, synonym := range config.ConfigSynonyms {
			report.Synonyms = append(report.Synonyms, configSource{synonym.Name, synonym.Value, strings.ToLower(synonym.Source.String())})
		}
		reports = append(reports, report)
	}
	return reports, nil
}

func textOf(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// shown is a value for people.
func (r *configReport) shown() string {
	switch {
	case r.Sensitive:
		return "(secret)"
	case r.Value == nil:
		return "(not set)"
	}
	return *r.Value
}

func newConfigList(app *application) *cobra.Command {
	var all bool
	command := &cobra.Command{
		Use:   "list topic|broker|group NAME",
		Short: "List configuration overrides, or all values with --all-configs",
		Example: `  ringlog config list topic orders
  ringlog config list broker 1 --all-configs --json`,
		Args: targetFirst(exactly("topic|broker|group", "NAME")),
	}
	app.clientFlags(command)
	command.Flags().BoolVar(&all, "all-configs", false, "list defaults too")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		target, err := parseTarget(arguments[0], arguments[1])
		if err != nil {
			return err
		}
		reports, err := app.describe(ctx, target, nil)
		if err != nil {
			return err
		}
		if !all {
			reports = slices.DeleteFunc(reports, func(r configReport) bool {
				isDefaultLevel := r.Name == logLevelSetting && textOf(r.Value) == "info"
				return isDefaultLevel || r.Source == strings.ToLower(kmsg.ConfigSourceDefaultConfig.String()) && !isRinglogQueueDefault(r)
			})
		}
		return app.print(reports, func() {
			if len(reports) == 0 {
				fmt.Fprintf(app.errorOutput, "No overrides on %s. To show the defaults: --all-configs\n", target)
				return
			}
			rows := [][]string{{"NAME", "VALUE", "SOURCE"}}
			for i := range reports {
				source := reports[i].Source
				if winner := reports[i].SupersededBy; winner != "" {
					source += ", superseded by " + winner
				}
				rows = append(rows, []string{reports[i].Name, reports[i].shown(), source})
			}
			table(app.output, rows)
		})
	})
	return command
}

func newConfigGet(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "get topic|broker|group NAME CONFIG...",
		Short: "Show effective configuration values and their sources",
		Example: `  ringlog config get topic orders retention.ms
  ringlog config get broker 1 log.retention.ms --json | jq -r '.[0].value'`,
		Args: targetFirst(func(_ *cobra.Command, arguments []string) error {
			if names := []string{"topic|broker|group", "NAME", "CONFIG"}; len(arguments) < len(names) {
				return fmt.Errorf("%s is missing", strings.Join(names[len(arguments):], " "))
			}
			return nil
		}),
	}
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		target, err := parseTarget(arguments[0], arguments[1])
		if err != nil {
			return err
		}
		names := arguments[2:]
		reports, err := app.describe(ctx, target, names)
		if err != nil {
			return err
		}
		for _, name := range names {
			if !slices.ContainsFunc(reports, func(r configReport) bool { return r.Name == name }) {
				return &failure{exitNotFound, fmt.Errorf("%s has no configuration %s", target, name),
					fmt.Sprintf("list the names: ringlog config list %s %s --all-configs", arguments[0], arguments[1])}
			}
		}
		for i := range reports {
			reports[i].useEffectiveValue()
		}
		return app.print(reports, func() {
			for i := range reports {
				app.printConfig(&reports[i])
			}
		})
	})
	return command
}

func (app *application) printConfig(r *configReport) {
	fmt.Fprintf(app.output, "%s=%s\n", r.Name, r.shown())
	details := []string{r.Type, "from " + r.Source}
	if r.SupersededBy != "" {
		details = append(details, "superseded by "+r.SupersededBy)
	}
	if r.ReadOnly {
		details = append(details, "cannot be changed while the broker runs")
	}
	fmt.Fprintf(app.output, "    %s\n", strings.Join(details, ", "))
	if r.Documentation != "" {
		fmt.Fprintf(app.output, "    %s\n", r.Documentation)
	}
	for _, synonym := range r.Synonyms {
		value := "(not set)"
		if synonym.Value != nil {
			value = *synonym.Value
		}
		fmt.Fprintf(app.output, "    %s: %s=%s\n", synonym.Source, synonym.Name, value)
	}
}

// configFlags are the flags that say what to change.
type configFlags struct {
	set, unset, add, subtract []string
}

func (f *configFlags) register(flags *pflag.FlagSet) {
	flags.StringArrayVarP(&f.set, "set", "s", nil, "set a configuration, as `name=value`; may be repeated")
	flags.StringArrayVarP(&f.unset, "unset", "d", nil, "reset the configuration `name` to its default; may be repeated")
	flags.StringArrayVar(&f.add, "append", nil, "add items to a list, as `name=item,item`; may be repeated")
	flags.StringArrayVar(&f.subtract, "subtract", nil, "remove items from a list, as `name=item,item`; may be repeated")
}

// alterations turns the flags into what a broker is asked for.
func (f *configFlags) alterations() ([]kadm.AlterConfig, error) {
	var changes []kadm.AlterConfig
	named := make(map[string]bool)
	add := func(op kadm.IncrementalOp, name string, value *string) error {
		if name == "" || named[name] {
			return usageErrorf("configuration name %q is empty or repeated", name)
		}
		named[name] = true
		changes = append(changes, kadm.AlterConfig{Op: op, Name: name, Value: value})
		return nil
	}
	for _, group := range []struct {
		flag string
		op   kadm.IncrementalOp
		list []string
	}{{"--set", kadm.SetConfig, f.set}, {"--append", kadm.AppendConfig, f.add}, {"--subtract", kadm.SubtractConfig, f.subtract}} {
		for _, text := range group.list {
			name, value, found := strings.Cut(text, "=")
			if !found {
				if group.op == kadm.SetConfig { // config set takes them as arguments, too
					return nil, usageErrorf("%q is not name=value", text)
				}
				return nil, usageErrorf("%s %q is not name=value", group.flag, text)
			}
			value, err := units.EnteredSetting(name, value)
			if err != nil {
				return nil, usageErrorf("%s: %w", name, err)
			}
			if err := add(group.op, name, &value); err != nil {
				return nil, err
			}
		}
	}
	for _, name := range f.unset {
		if err := add(kadm.DeleteConfig, name, nil); err != nil {
			return nil, err
		}
	}
	return changes, nil
}

// configChangeText writes a change for people: name=value, name+=items, name-=items, -name.
func configChangeText(change kadm.AlterConfig) string {
	if security.IsSecret(change.Name) {
		change.Value = new("(secret)")
	}
	switch change.Op {
	case kadm.DeleteConfig:
		return "-" + change.Name
	case kadm.AppendConfig:
		return fmt.Sprintf("%s+=%s", change.Name, textOf(change.Value))
	case kadm.SubtractConfig:
		return fmt.Sprintf("%s-=%s", change.Name, textOf(change.Value))
	}
	return fmt.Sprintf("%s=%s", change.Name, textOf(change.Value))
}

// configOutcome is what a `config set` did.
type configOutcome struct {
	Target  string   `json:"target"`
	Outcome string   `json:"outcome"` // altered, would alter
	Configs []string `json:"configs"`
}

func newConfigSet(app *application) *cobra.Command {
	var (
		changes configFlags
		dryRun  bool
		yes     bool
	)
	command := &cobra.Command{
		Use:   "set topic|broker|group NAME [CONFIG=VALUE...]",
		Short: "Set configuration values (persistent, no restart needed)",
		Long: `Set configuration values atomically. They apply immediately, are stored in the
cluster metadata, and override the broker's flags, environment and file.
A broker's log-level is the exception: it lasts until that broker restarts.

Asks for confirmation if the change deletes records; scripts must then pass --yes.`,
		Example: `  ringlog config set topic orders retention.ms=86400000 segment.ms=3600000
  ringlog config set topic orders --unset retention.ms
  ringlog config set broker all log.retention.ms=604800000 --dry-run
  ringlog config set broker 1 log-level=debug`,
		Args: targetFirst(func(_ *cobra.Command, arguments []string) error {
			if names := []string{"topic|broker|group", "NAME"}; len(arguments) < len(names) {
				return fmt.Errorf("%s is missing", strings.Join(names[len(arguments):], " "))
			}
			return nil
		}),
	}
	app.clientFlags(command)
	changes.register(command.Flags())
	command.Flags().BoolVar(&dryRun, "dry-run", false, "validate the changes without applying them")
	command.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask before records are deleted")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		target, err := parseTarget(arguments[0], arguments[1])
		if err != nil {
			return err
		}
		changes.set = append(changes.set, arguments[2:]...)
		alterations, err := changes.alterations()
		if err != nil {
			return err
		}
		if len(alterations) == 0 {
			return usageErrorf("no change given: use CONFIG=VALUE, --unset, --append or --subtract")
		}
		if err := app.confirmSettings(ctx, target.retentionChange(alterations), dryRun, yes); err != nil {
			return err
		}
		return app.setConfigs(ctx, target, alterations, dryRun)
	})
	return command
}

func (app *application) setConfigs(ctx context.Context, target configTarget, alterations []kadm.AlterConfig, dryRun bool) error {
	outcome, err := app.alterConfigs(ctx, target, alterations, dryRun)
	if err != nil {
		return err
	}
	return app.print(outcome, func() {
		fmt.Fprintf(app.output, "%s %s: %s\n", outcome.Outcome, outcome.Target, strings.Join(outcome.Configs, " "))
	})
}

func (app *application) alterConfigs(ctx context.Context, target configTarget, alterations []kadm.AlterConfig, dryRun bool) (outcome configOutcome, err error) {
	err = app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) (err error) {
		alter := alterTarget
		if changesLogLevel(target, alterations) {
			alter = alterLogLevel
			if len(alterations) > 1 {
				err = usageErrorf("%s is not stored with other settings: change it in a command of its own", logLevelSetting)
			}
		} else if target.outsideKadm() {
			err = checkUnsetAmong(app.groupConfigNames(ctx, target), target, alterations)
		} else {
			err = cmp.Or(checkUnset(ctx, admin, target, alterations), checkSuperseded(ctx, client, target, alterations))
		}
		if err != nil {
			return err
		}
		notice := configHoldNotice(ctx, client, target, alterations)
		altered, err := alter(ctx, client, admin, target, alterations, dryRun)
		if err != nil {
			return target.unanswered(ctx, admin, fmt.Errorf("altering %s: %w", target, err))
		}
		if len(altered) == 0 {
			return fmt.Errorf("altering %s: %w", target, errors.New("no answer from the broker"))
		}
		if response := altered[0]; response.Err != nil {
			if target.kind == kmsg.ConfigResourceTypeTopic && isMissing(response.Err) {
				return topicFailure(ctx, admin, target.name, response.Err)
			}
			return target.refused(alterations, brokerError(response.Err, response.ErrMessage))
		}
		fmt.Fprint(app.errorOutput, notice)
		app.warnOfMissingLetterTopic(ctx, admin, alterations)
		outcome = configOutcome{Target: target.String(), Outcome: "altered"}
		if dryRun {
			outcome.Outcome = "would alter"
		}
		for _, change := range alterations {
			outcome.Configs = append(outcome.Configs, configChangeText(change))
		}
		return nil
	})
	return outcome, err
}

// alterTarget has the broker make changes, or check them.
func alterTarget(ctx context.Context, client *kgo.Client, admin *kadm.Client, target configTarget, alterations []kadm.AlterConfig, dryRun bool) (kadm.AlterConfigsResponses, error) {
	if target.outsideKadm() {
		return alterResource(ctx, client, target, alterations, dryRun)
	}
	if target.kind == kmsg.ConfigResourceTypeTopic {
		if dryRun {
			return admin.ValidateAlterTopicConfigs(ctx, alterations, target.name)
		}
		return admin.AlterTopicConfigs(ctx, alterations, target.name)
	}
	var brokers []int32 // none is all
	if target.name != "" {
		id, err := strconv.ParseInt(target.name, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("broker %s: %w", target.name, err)
		}
		brokers = append(brokers, int32(id))
	}
	if dryRun {
		return admin.ValidateAlterBrokerConfigs(ctx, alterations, brokers...)
	}
	return admin.AlterBrokerConfigs(ctx, alterations, brokers...)
}
