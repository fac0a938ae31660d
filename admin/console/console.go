// Package console is the web console: HTML under /ui/ and the same data as JSON under /v1/console/.
//
// Each entry of pages has a function that authorizes a request and returns its data, and a template of the same name.
// The node that has the HTTP request checks the ACLs, then asks leaders and coordinators through the queries in Console.
// Changes go through a gateway.Operator, which authorizes and charges them.
//
// This package is implementation, and can change in any release.
package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/admin/endpoint"
	"ringlog/admin/retention"
	"ringlog/admin/schemas"
	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/broker/clientmetrics"
	"ringlog/broker/mirror"
	"ringlog/cluster/rpc"
	"ringlog/extension"
	"ringlog/extension/gateway"
	"ringlog/frontend/security"
	"ringlog/group/offsetreset"
	"ringlog/internal/adminwire"
)

const (
	uiPrefix  = "/ui/"
	apiPrefix = "/v1/console/"
	// requestTimeout leaves time to write the response within the admin server's 10 seconds.
	requestTimeout = 8 * time.Second
	// peerTimeout bounds one query of another node, so that a page can still name the node that hangs.
	peerTimeout = 4 * time.Second
	// changeTimeout replaces both for a change, whose outcome is unknown after a timeout.
	changeTimeout = 25 * time.Second
)

// Options configure a Console.
type Options struct {
	// Broker is called only once the broker has started.
	Broker func() *broker.Broker
	View   *clusterview.View
	// Mirrors describes the mirrors of the cluster. The caller may change the result.
	Mirrors func(context.Context) []mirror.Status
	// Registry is nil without a schema registry.
	Registry *schemas.Registry
	// Gateway makes all changes. It returns nil until the broker has started.
	Gateway func() *gateway.Gateway
}

// Console serves the pages of this node and the queries of the other nodes' consoles.
type Console struct {
	Options
	web       *security.Web
	scanSlots *admission.Memory
	notices   noticeLog
	exports   atomic.Int32
	// submissions keep a form from being applied twice.
	submissions *submissionLog
	// operations are the changes that run in the background.
	operations operations
	// pageMemory and downloadMemory bound the results of scans until their responses are written.
	pageMemory, downloadMemory *admission.Memory
	// Searches run back to back, so they have their own slots and result memory, and other pages do not wait for them.
	searchSlots, searchMemory *admission.Memory

	scanQuery         *clusterview.Query[scanRequest, []scanResult]
	searchQuery       *clusterview.Query[scanRequest, []scanResult]
	groupsQuery       *clusterview.Query[[]string, []listedGroup]
	groupQuery        *clusterview.Query[[]byte, describedGroup]
	salvageQuery      *clusterview.Query[struct{}, adminwire.SalvageListing]
	clientsQuery      *clusterview.Query[string, clientmetrics.Listing]
	transactionsQuery *clusterview.Query[struct{}, []openTransaction]
	claimQuery        *clusterview.Query[formClaim, claimResponse]
	resultQuery       *clusterview.Query[formResult, struct{}]
}

// New registers the console's queries with the view. It must be called before the broker starts.
func New(options Options) *Console {
	c := &Console{Options: options, scanSlots: admission.New(scansMax), pageMemory: admission.New(pageMemoryBytes), downloadMemory: admission.New(downloadMemoryBytes)}
	c.searchSlots, c.searchMemory = admission.New(scansMax), admission.New(searchMemoryBytes)
	c.submissions = newSubmissionLog(time.Now().UnixNano())
	c.scanQuery = clusterview.Register(c.View, rpc.ConsoleScan, c.serveScan)
	c.searchQuery = clusterview.Register(c.View, rpc.ConsoleSearch, c.serveScan)
	c.groupsQuery = clusterview.Register(c.View, rpc.ConsoleGroups, c.serveGroups)
	c.groupQuery = clusterview.Register(c.View, rpc.ConsoleGroup, c.serveGroup)
	c.salvageQuery = clusterview.Register(c.View, rpc.ConsoleSalvage, c.serveSalvage)
	c.clientsQuery = clusterview.Register(c.View, rpc.ConsoleClients, c.serveClients)
	c.transactionsQuery = clusterview.Register(c.View, rpc.ConsoleTransactions, c.serveTransactions)
	c.claimQuery = clusterview.Register(c.View, rpc.ConsoleClaim, c.submissions.serveClaim)
	c.resultQuery = clusterview.Register(c.View, rpc.ConsoleResult, c.submissions.serveResult)
	return c
}

// page is one screen. A page with a change is a form that posts to its own address.
type page struct {
	Name, Section, Title string
	// Live pages refresh themselves.
	Live bool
	// scans says that load reads logs, which another site must not cause.
	scans bool
	// reloads says that load also runs after a change that has failed, perhaps in part.
	reloads bool
	load    func(*Console, *request) (any, error)
	change  func(*Console, *request) (*outcome, error)
	// command returns the equivalent of change. It uses only the parameters, which may be incomplete, and shows no secret.
	command func(*request) commandLine
	// deletes returns the settings that change would apply, if they can delete records.
	deletes func(*request) retention.Change
	// done is shown after the change.
	done string
}

// apply makes the page's change. An error of the gateway gets its status.
func (p *page) apply(c *Console, r *request) (*outcome, error) {
	result, err := p.change(c, r)
	if cause, is := errors.AsType[*extension.Error](err); is {
		err = &failure{cmp.Or(statuses[cause.Code], http.StatusServiceUnavailable), strings.Replace(err.Error(), cause.Error(), cause.Message, 1)}
	}
	if err == nil && p.command != nil && result.Command == "" {
		result.Command = p.command(r)
	}
	return result, err
}

var statuses = map[extension.Code]int{
	extension.ErrInvalid: http.StatusBadRequest, extension.ErrTooLarge: http.StatusBadRequest, extension.ErrDenied: http.StatusForbidden,
	extension.ErrNotFound: http.StatusNotFound, extension.ErrExists: http.StatusConflict, extension.ErrConflict: http.StatusConflict,
	extension.ErrThrottled: http.StatusTooManyRequests,
}

func (c *Console) operator(r *request) *gateway.Operator { return c.Gateway().Operator(r.Caller) }

// loads keeps the result types of the pages' functions precise.
func loads[T any](load func(*Console, *request) (*T, error)) func(*Console, *request) (any, error) {
	return func(c *Console, r *request) (any, error) {
		data, err := load(c, r)
		if err != nil {
			return nil, err
		}
		return data, nil
	}
}

var pages = slices.Concat(basicPages, schemaPages, accessPages, operationPages)

var basicPages = []*page{
	{Name: "overview", Section: "overview", Title: "Overview", Live: true, load: loads((*Console).overview)},
	{Name: "broker", Section: "overview", Title: "Broker", Live: true, load: loads((*Console).brokerDetail)},
	{Name: "topics", Section: "topics", Title: "Topics", Live: true, load: loads((*Console).topics)},
	{Name: "topic", Section: "topics", Title: "Partitions", Live: true, load: loads((*Console).topic)},
	{Name: "topic-config", Section: "topics", Title: "Configuration", load: loads((*Console).topicConfig)},
	{Name: "hot-keys", Section: "topics", Title: "Hot keys", scans: true, load: loads((*Console).hotKeys)},
	{Name: "groups", Section: "groups", Title: "Consumer groups", Live: true, load: loads((*Console).groups)},
	{Name: "group", Section: "groups", Title: "Group", Live: true, load: loads((*Console).group)},
	{Name: "queues", Section: "groups", Title: "Queues", Live: true, load: loads((*Console).queues)},
	{Name: "queue", Section: "groups", Title: "Queue", Live: true, load: loads((*Console).queue)},
	{Name: "records", Section: "records", Title: "Records", scans: true, load: loads((*Console).records)},
	{Name: "record", Section: "records", Title: "Record", scans: true, load: loads((*Console).record)},
	{Name: "latency", Section: "latency", Title: "Latency", Live: true, load: loads((*Console).latency)},
	{Name: "clients", Section: "latency", Title: "Clients", Live: true, load: loads((*Console).clients)},
	{Name: "planner", Section: "planner", Title: "Planner", load: loads((*Console).planner)},
	{Name: "create-topic", Section: "changes", Title: "Create topic", change: (*Console).createTopic, command: createTopicCommand, done: "The topic was created."},
	{Name: "alter-topic", Section: "changes", Title: "Alter topic", change: (*Console).alterTopic, command: alterTopicCommand, deletes: alterTopicDeletes, done: "The topic was changed."},
	{Name: "delete-topic", Section: "changes", Title: "Delete topic", change: (*Console).deleteTopic, command: deleteTopicCommand, done: "The topic was deleted."},
	{Name: "reset-offsets", Section: "changes", Title: "Reset offsets", scans: true, load: loads((*Console).previewReset), change: (*Console).resetOffsets, command: resetOffsetsCommand,
		done: "The offsets were reset. The figures below follow within a few seconds."},
	{Name: "transactions", Section: "access", Title: "Open transactions", Live: true, load: loads((*Console).transactions)},
}

// Routes returns the console's routes. All but the assets and the login form require what web requires.
func (c *Console) Routes(web *security.Web) (routes []endpoint.Route) {
	c.web = web
	add := func(pattern string, handler http.Handler) {
		routes = append(routes, endpoint.Route{Pattern: pattern, Handler: c.afterCatchUp(handler)})
	}
	ui := func(pattern string, handler http.HandlerFunc) { add(pattern, web.Require(handler, c.rejectBrowser)) }
	api := func(pattern string, handler http.HandlerFunc) { add(pattern, web.Require(handler, rejectJSON)) }
	download := func(name string, handler http.HandlerFunc) {
		add("GET "+apiPrefix+name, web.Require(ownSiteOnly(handler, rejectOtherSite), rejectDownloadLogin))
	}
	for _, p := range pages {
		show, serve := c.showPage(p), c.serveJSON(p.load)
		if p.scans {
			show, serve = ownSiteOnly(show, c.askToContinue(p)), ownSiteOnly(serve, rejectOtherSite)
		}
		ui("GET "+uiPrefix+p.Name, show)
		if p.load != nil {
			api("GET "+apiPrefix+p.Name, serve)
		}
		if p.change != nil {
			ui("POST "+uiPrefix+p.Name, c.submitPage(p))
			api("POST "+apiPrefix+p.Name, c.serveJSON(loads(p.applyConfirmed)))
		}
		if p.command != nil {
			api("POST "+apiPrefix+p.Name+"/command", c.serveJSON(loads(p.previewCommand)))
		}
	}
	download("record-data", c.download)
	download("records-export", c.export)
	download("export-salvage", c.exportSalvage)
	ui("GET "+uiPrefix, c.home)
	add("GET "+uiPrefix+"assets/{name}", http.HandlerFunc(serveAsset))
	add("GET "+uiPrefix+"login", http.HandlerFunc(c.showLogin))
	add("POST "+uiPrefix+"login", http.HandlerFunc(c.login))
	add("POST "+uiPrefix+"logout", http.HandlerFunc(c.logout))
	return routes
}

// afterCatchUp delays a request, and with it its login, while the broker catches up with metadata that it may have missed.
func (c *Console) afterCatchUp(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g := c.Gateway(); g != nil {
			_ = g.Broker.AwaitCurrent(r.Context()) // the pages of a broker that stays behind help to find the cause
		}
		next.ServeHTTP(w, r)
	})
}

// outcome is the result of a change.
type outcome struct {
	Topic      string `json:"topic,omitempty"`
	Group      string `json:"group,omitempty"`
	Partitions int    `json:"partitions,omitempty"`
	Partition  *int32 `json:"partition,omitempty"`
	Offset     *int64 `json:"offset,omitempty"`
	Records    *int   `json:"records,omitempty"`
	// Offsets are those that a reset has stored. Adjusted lists the ones that differ from the request.
	Offsets  string            `json:"offsets,omitempty"`
	Adjusted []offsetreset.Row `json:"adjusted,omitempty"`
	// Created says that set-user found no user of that name.
	Created bool `json:"created,omitempty"`
	// Unverified is redrive.Job.Unverified.
	Unverified int64       `json:"unverified,omitempty"`
	Command    commandLine `json:"command,omitempty"`
	// Operation is a change that can outlast its request.
	Operation *operation `json:"operation,omitempty"`
	// next is the page that shows it.
	next string
}

// link returns the address of a page with pairs of parameter names and values. Empty values are left out.
func link(name string, pairs ...any) string {
	return withParameters(uiPrefix+name, url.Values{}, pairs...)
}

func withParameters(path string, values url.Values, pairs ...any) string {
	for i := 0; i+1 < len(pairs); i += 2 {
		if name, value := fmt.Sprint(pairs[i]), fmt.Sprint(pairs[i+1]); value == "" {
			values.Del(name)
		} else {
			values.Set(name, value)
		}
	}
	if len(values) == 0 {
		return path
	}
	return path + "?" + values.Encode()
}

// ask sends a query to one node, and notes the node as missing if it does not respond.
func ask[Q, R any](r *request, query *clusterview.Query[Q, R], node int32, body Q) (R, error) {
	ctx, cancel := context.WithTimeout(r.ctx, r.peerTimeout)
	defer cancel()
	response, err := query.On(ctx, node, body)
	if missing, is := errors.AsType[clusterview.Missing](err); is {
		r.note([]clusterview.Missing{missing})
	}
	return response, err
}
