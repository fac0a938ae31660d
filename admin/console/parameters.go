package console

// Every request is checked against this table before its page sees it. A route without a row takes no parameters, so a
// new parameter is rejected until it is listed here.

import (
	"net/http"
	"strings"

	"ringlog/admin/sizing"
	"ringlog/internal/base/params"
)

// pageParameters are the parameters of one page or download.
type pageParameters struct {
	// load is what a GET of the JSON route takes, and change what a POST takes.
	load, change params.Set
	// form only affects the HTML, so the JSON routes reject it. The HTML page takes all three sets, and a kind in form
	// replaces that in the others.
	form params.Set
}

var (
	paged    = params.Texts("page", "limit", "sort")
	filtered = paged.Texts("q")

	formatParameters = params.Texts("format", "key_format", "value_format")
	recordParameters = params.Texts("topic", "partition", "offset")
	searchParameters = formatParameters.Texts("partition", "from", "q", "filter", "key", "value", "header", "columns").Switches("committed")
	stepParameters   = params.Texts("limit", "cursor", "since", "totals").Switches("tail")

	aclParameters     = params.Texts("principal", "host", "resource_type", "resource_name").Lists("operation").Switches("deny", "prefixed", "accept_lockout")
	quotaParameters   = params.Texts(quotaTypes[:]...).Texts("key").Lists("default")
	settingParameters = params.Texts("broker", "name").Switches(acceptDeletionParameter)
	planParameters    = params.Texts("topic", "replicas", "throttle")
	mirrorParameters  = operationParameters("mirror", "topics")
	mirrorSettings    = mirrorParameters.Texts("source", "groups", "throttle", "interval", "replication-factor").Switches("no-groups")

	// deletionCheckbox has the form's command as its value. See confirm_deletion.go.
	deletionCheckbox = params.Texts(acceptDeletionParameter)

	// screenParameters carry a notice to any page, and identify any form.
	screenParameters = params.Texts("done", "change", "unverified", submissionParameter).Switches("created")
)

// operationParameters includes confirm, which like --yes may be given where it is not needed.
func operationParameters(names ...string) params.Set { return params.Texts(names...).Texts("confirm") }

var parametersByPage = map[string]pageParameters{
	"overview":     {load: params.Texts("window")},
	"broker":       {load: params.Texts("node")},
	"topics":       {load: filtered.Switches("internal")},
	"topic":        {load: paged.Texts("topic", "window")},
	"topic-config": {load: params.Texts("topic")},
	"hot-keys":     {load: params.Texts("topic")},
	"groups":       {load: filtered.Texts("topic")},
	"group":        {load: paged.Texts("group", "window")},
	"queues":       {load: filtered},
	"queue":        {load: paged.Texts("group", "window")},
	"latency":      {load: params.Texts("window")},
	"clients":      {load: filtered},
	"planner":      {load: plannerParameters()},
	"transactions": {load: filtered},

	"records":        {load: searchParameters.With(stepParameters).Texts("topic")},
	"records-export": {load: searchParameters.Texts("topic", "as").Switches("partial")},
	"record":         {load: recordParameters.With(formatParameters).Texts("q", "key", "value", "header")},
	"record-data":    {load: recordParameters.Texts("part")},

	"create-topic": {change: params.Texts("topic", "partitions", "replicas").Lists("config")},
	"alter-topic":  {change: params.Texts("topic", "partitions").Lists("config").Switches(acceptDeletionParameter), form: deletionCheckbox},
	"delete-topic": {change: params.Texts("topic", "confirm"), form: params.Texts("warned")},
	"reset-offsets": {
		load:   params.Texts("group", "to", "shift").Lists("topic"),
		change: params.Texts("group", "offsets", "plan"),
	},
	"redrive": {
		load:   searchParameters.With(stepParameters).Texts("group", "jobs_from"),
		change: params.Texts("group").Lists("source", "letter").Switches("again"),
	},
	"produce": {
		load: partParameters("", "-subject", "-version", "-message").Texts("topic", "partition", "encoding", "headers", "resend").Switches("tombstone"),
		change: partParameters("", "-encoding", "-subject", "-version", "-schema-id", "-message", "-original", "-original-id", "-original-message", "-digest", "-note").
			Texts("topic", "partition", "encoding", "headers-encoding", "source", "source-partition", "source-digest").Lists("headers").Switches("tombstone", "empty-key", "registry"),
	},
	"schemas": {load: filtered.Switches("names")},
	"schema":  {load: params.Texts("subject", "version", "message")},

	"users":               {load: filtered},
	"acls":                {load: filtered.Texts("principal")},
	"quotas":              {load: filtered},
	"broker-config":       {load: filtered.Texts("broker")},
	"create-acl":          {change: aclParameters.Texts("preset", "topic", "group", "transactional_id")},
	"delete-acl":          {change: aclParameters},
	"set-user":            {change: params.Texts("user", "mechanism", "password", "repeat").Switches("existing", "planned_rotation")},
	"delete-user":         {change: params.Texts("user", "confirm").Switches("accept_lockout")},
	"set-quota":           {change: quotaParameters.Texts("value").Switches("existing")},
	"delete-quota":        {change: quotaParameters.Switches("existing"), form: params.Texts("value")},
	"delete-group":        {change: params.Texts("group", "confirm").Switches("queue")},
	"set-broker-config":   {change: settingParameters.Texts("value"), form: deletionCheckbox},
	"reset-broker-config": {change: settingParameters, form: deletionCheckbox},

	"reassignments":  {load: paged},
	"disks":          {load: paged},
	"disk":           {load: filtered.Texts("node", "disk")},
	"operations":     {load: paged},
	"operation":      {load: params.Texts("id")},
	"stop-operation": {change: params.Texts("id")},

	"move-partition":       {change: operationParameters("topic", "partition", "to")},
	"rebalance":            {load: planParameters.With(paged), change: operationParameters("plan").With(planParameters)},
	"cancel-reassignments": {change: operationParameters("topic", "partition")},
	"elect-leaders":        {change: operationParameters("topic")},
	"move-replicas":        {load: paged.Texts("node"), change: operationParameters("node", "topic", "partition", "to"), form: params.Texts("disk")},
	"cancel-disk-moves":    {change: operationParameters("node", "topic", "partition")},
	"drain-disk":           {load: paged.Texts("node", "disk"), change: operationParameters("node", "disk")},
	"cancel-drain":         {change: operationParameters("node", "disk")},

	"create-mirror":   {change: mirrorSettings},
	"set-mirror":      {change: mirrorSettings},
	"pause-mirror":    {change: mirrorParameters},
	"resume-mirror":   {change: mirrorParameters},
	"resync-mirror":   {change: mirrorParameters.Switches("discard")},
	"delete-mirror":   {change: mirrorParameters.Switches("discard")},
	"promote-mirror":  {change: mirrorParameters.Texts("exclude-groups", "give-up-after").Switches("accept-gaps")},
	"failover-mirror": {change: mirrorParameters.Texts("give-up-after")},

	"salvage":        {load: filtered},
	"salvage-entry":  {load: params.Texts("id", "from")},
	"export-salvage": {load: params.Texts("id", "topic").Switches("include-aborted")},
	"replay-salvage": {change: operationParameters("id", "topic", "to", "open-transactions").Switches("execute", "allow-duplicates", "allow-overwrite")},
	"drop-salvage":   {change: operationParameters("id", "topic")},
}

func plannerParameters() params.Set {
	var names []string
	for _, field := range sizing.Fields {
		names = append(names, field.Name)
	}
	return params.Texts(names...)
}

// partParameters returns the parameters with some suffixes for both the key and the value.
func partParameters(suffixes ...string) (set params.Set) {
	for _, suffix := range suffixes {
		set = set.Texts("key"+suffix, "value"+suffix)
	}
	return set
}

// screen returns what the HTML page takes, since a link may fill in any field of its form.
func (p pageParameters) screen() params.Set { return screenParameters.With(p.load, p.change, p.form) }

// parametersOf returns what a route takes. A form sends all its fields to NAME/command.
func parametersOf(method, path string) params.Set {
	name, isAPI := strings.CutPrefix(path, apiPrefix)
	name, isCommand := strings.CutSuffix(strings.TrimPrefix(name, uiPrefix), "/command")
	switch p := parametersByPage[name]; {
	case !isAPI || isCommand:
		return p.screen()
	case method == http.MethodPost:
		return p.change
	default:
		return p.load
	}
}
