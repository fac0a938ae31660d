package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/doctor"
	"ringlog/admin/health"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/hostport"
	"ringlog/internal/base/httpguard"
	"ringlog/internal/base/readysocket"
	"ringlog/server"
)

// examineBroker asks a cluster what it tells its clients, and each of its brokers under the
// address that it tells. The owner of the data directory, if one is known, may be among them. The result is empty without a response.
func (app *application) examineBroker(ctx context.Context, b *doctor.Broker, owner *server.Owner) (clusterID string) {
	b.Asked, b.Controller = app.brokers, -1
	client, err := app.plainClient(app.brokerList()...)
	if err != nil {
		b.Refusal = err.Error()
		return ""
	}
	defer client.Close()
	seed, answer, err := app.askSeeds(ctx, client)
	if err != nil {
		b.Refusal, b.TimedOut = rootCause(err).Error(), app.timedOutAtOpenPort(ctx, err, app.brokerList()...)
		return ""
	}
	b.Controller = answer.ControllerID
	for i := range answer.Topics {
		for _, partition := range answer.Topics[i].Partitions {
			b.Partitions++
			if partition.Leader < 0 {
				b.Leaderless++
			}
			if len(partition.ISR) < len(partition.Replicas) {
				b.Lagging++
			}
		}
	}
	var nodes []int32
	asking, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	for _, c := range clusterstatus.Controllers(asking, seed) {
		b.Controllers, nodes = append(b.Controllers, doctor.Controller{ID: c.ID, Address: c.Address, Up: c.State == adminwire.ControllerUp}), append(nodes, c.ID)
	}
	if len(b.Controllers) == 0 && asking.Err() != nil {
		b.Unchecked = append(b.Unchecked, timedOut("controllers", "the list of controllers", app.timeout))
	}
	for i := range answer.Brokers {
		nodes = append(nodes, answer.Brokers[i].NodeID)
	}
	if owner != nil && answer.ClusterID != nil {
		b.HasDirectory = doctor.AnswerOf(*answer.ClusterID == owner.ClusterID && slices.Contains(nodes, owner.NodeID))
	}
	for i := range answer.Brokers {
		broker := &answer.Brokers[i]
		began := time.Now()
		member := app.examineMember(ctx, broker.NodeID, net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))))
		b.Members = append(b.Members, member)
		if member.Refusal == "" && member.AnsweredAs < 0 {
			app.noteUnchecked(b, "metadata", "the id of the broker at "+member.Address, time.Since(began), "it needs DescribeConfigs on the cluster")
		}
	}
	began := time.Now()
	status, err := app.fetchDoctorStatus(ctx, client)
	app.addStatus(b, &status, err, time.Since(began))
	if answer.ClusterID == nil {
		return ""
	}
	return *answer.ClusterID
}

func timedOut(check, subject string, limit time.Duration) doctor.Unchecked {
	return doctor.Unchecked{Check: check, Reason: fmt.Sprintf("%s: no complete response within %v", subject, limit), TimedOut: true}
}

// noteUnchecked is for a subject whose requests had no result. cause applies unless they have used up their time.
func (app *application) noteUnchecked(b *doctor.Broker, check, subject string, took time.Duration, cause string) {
	if took >= app.timeout {
		b.Unchecked = append(b.Unchecked, timedOut(check, subject, app.timeout))
	} else {
		b.Unchecked = append(b.Unchecked, doctor.Unchecked{Check: check, Reason: subject + ": " + cause})
	}
}

// addStatus adds the cluster's problems. A status omits whatever has timed out, so one that took that long counts as incomplete.
func (app *application) addStatus(b *doctor.Broker, status *clusterstatus.Status, err error, took time.Duration) {
	const check, subject = "health", "the problems of the brokers"
	if err != nil {
		app.noteUnchecked(b, check, subject, took, rootCause(err).Error())
		return
	}
	addProblems(b, status.Findings)
	var unknown []string
	for _, problem := range status.Findings {
		if problem.Kind == "health-unknown" {
			unknown = append(unknown, problem.Summary)
		}
	}
	if len(unknown) > 0 || took >= app.timeout {
		app.noteUnchecked(b, check, subject, took, strings.Join(unknown, "; ")+"; it needs Describe on the cluster and all topics")
	}
}

func (app *application) fetchDoctorStatus(ctx context.Context, client *kgo.Client) (clusterstatus.Status, error) {
	const rounds = 6 // of requests, if a second broker knows better
	ctx, cancel := context.WithTimeout(ctx, rounds*app.timeout)
	defer cancel()
	return clusterstatus.Fetch(ctx, client, app.timeout)
}

// otherwiseChecked are the problems that doctor reports in its own checks, which also work with Kafka and without
// the right to describe the cluster.
var otherwiseChecked = []health.Kind{"no-controller", "controller-down", "partitions-offline", "partitions-under-replicated", "health-unknown"}

// addProblems adds the problems whose kinds an earlier source has not reported.
func addProblems(b *doctor.Broker, problems []health.Problem) {
	earlier := b.Problems
	for _, p := range problems {
		known := slices.ContainsFunc(earlier, func(q doctor.Problem) bool { return q.Kind == string(p.Kind) })
		if !known && !slices.Contains(otherwiseChecked, p.Kind) {
			b.Problems = append(b.Problems, doctor.Problem{Kind: string(p.Kind), Critical: p.Severity == health.Critical, Summary: p.Summary, Advice: p.Advice()})
		}
	}
}

// askSeeds asks the addresses that were named for all that clients are told, one after the
// other. Not whom the client would: it would take an address that it was told.
func (app *application) askSeeds(ctx context.Context, client *kgo.Client) (*kgo.Broker, *kmsg.MetadataResponse, error) {
	var first error
	for _, seed := range client.SeedBrokers() {
		asking, cancel := context.WithTimeout(ctx, app.timeout)
		answer, err := seed.Request(asking, kmsg.NewPtrMetadataRequest()) // no topics named are all
		cancel()
		if err == nil {
			return seed, answer.(*kmsg.MetadataResponse), nil
		}
		first = cmp.Or(first, err)
	}
	return nil, nil, first
}

// timedOutAtOpenPort tells a slow broker from one that is down, to which a request may time out as well.
func (app *application) timedOutAtOpenPort(ctx context.Context, err error, addresses ...string) bool {
	if network, is := errors.AsType[net.Error](err); !is || !network.Timeout() {
		return false
	}
	return slices.ContainsFunc(addresses, func(address string) bool {
		socket, err := dialerFor(nil, app.timeout)(ctx, "tcp", address)
		if err == nil {
			_ = socket.Close() // nothing was written
		}
		return err == nil
	})
}

// plainClient is a client that does not try again: what fails once is what clients see.
func (app *application) plainClient(addresses ...string) (*kgo.Client, error) {
	return app.newKafkaClient(kgo.SeedBrokers(addresses...), kgo.ClientID("ringlog-doctor"), kgo.SoftwareNameAndVersion("ringlog", softwareVersion()),
		kgo.DialTimeout(min(app.timeout, dialTimeoutMax)), kgo.RequestTimeoutOverhead(app.timeout), kgo.RetryTimeout(app.timeout), kgo.RequestRetries(0))
}

// examineMember connects to a broker as its clients would and asks it who it is.
func (app *application) examineMember(ctx context.Context, id int32, address string) doctor.Member {
	m := doctor.Member{ID: id, Address: address, AnsweredAs: -1}
	client, err := app.plainClient(address)
	if err != nil {
		m.Refusal = err.Error()
		return m
	}
	defer client.Close()
	asking, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	// The seed, and not broker id: the client would connect to whatever the metadata say.
	there := client.SeedBrokers()[0]
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Topics = []kmsg.MetadataRequestTopic{} // none
	answer, err := there.Request(asking, metadata)
	if err != nil {
		m.Refusal, m.TimedOut = rootCause(err).Error(), app.timedOutAtOpenPort(ctx, err, address)
		return m
	}
	for _, broker := range answer.(*kmsg.MetadataResponse).Brokers {
		if broker.NodeID == id {
			m.Told = net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
		}
	}
	m.AnsweredAs = nodeID(asking, there, id)
	return m
}

// nodeID asks a broker for its own number, -1 when it does not say: metadata name all brokers of
// a cluster and not the one that answers.
func nodeID(ctx context.Context, broker *kgo.Broker, expected int32) int32 {
	request := kmsg.NewPtrDescribeConfigsRequest()
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType = kmsg.ConfigResourceTypeBroker
	resource.ResourceName = strconv.Itoa(int(expected))
	resource.ConfigNames = []string{"node.id", "broker.id"}
	request.Resources = append(request.Resources, resource)
	answer, err := broker.Request(ctx, request)
	if err != nil {
		return -1
	}
	for _, resource := range answer.(*kmsg.DescribeConfigsResponse).Resources {
		for _, config := range resource.Configs {
			if config.Value == nil {
				continue
			}
			if id, err := strconv.ParseInt(*config.Value, 10, 32); err == nil && id >= 0 {
				return int32(id)
			}
		}
	}
	return -1
}

// healthBytesMax bounds what is read of an answer.
const healthBytesMax = 1 << 20

// examineHealth asks the admin address how the broker is.
func (app *application) examineHealth(ctx context.Context, b *doctor.Broker, address, clusterID string) {
	at, err := hostport.Parse(address, hostport.NoDefault)
	if err != nil {
		return
	}
	if at.Host == "" || at.Host == "0.0.0.0" || at.Host == "::" {
		at.Host = "localhost"
	}
	address = at.String()
	began, subject := time.Now(), "the admin port "+address
	ctx, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, hostport.URL(address)+"/healthz?format=json", http.NoBody)
	if err != nil {
		return
	}
	answer, err := app.auth.ForAdmin(ctx, hostport.URL(address), clusterID).Do(request)
	if err != nil {
		app.noteUnchecked(b, "health", subject, time.Since(began), rootCause(err).Error()) // it may be another's, or off
		return
	}
	defer answer.Body.Close()
	var probe struct {
		Healthy  *bool  `json:"healthy"`
		Sentence string `json:"sentence"`
		Details  struct {
			DamagedRanges int64            `json:"damaged_ranges"`
			Problems      []health.Problem `json:"problems"`
		} `json:"details"`
	}
	if err := json.NewDecoder(io.LimitReader(answer.Body, healthBytesMax)).Decode(&probe); err != nil || probe.Healthy == nil {
		cause := "its response (" + answer.Status + ") has no health of a broker"
		if withholdsHealth(answer) {
			cause = "it needs a valid login, and the right to describe the cluster: pass --command-config or -X"
		}
		app.noteUnchecked(b, "health", subject, time.Since(began), cause)
		return
	}
	b.HealthAddress = fmt.Sprintf("%s/healthz", hostport.URL(address))
	b.Health, b.Healthy = probe.Sentence, doctor.AnswerOf(*probe.Healthy)
	b.DamagedRanges = probe.Details.DamagedRanges
	addProblems(b, probe.Details.Problems)
}

// withholdsHealth reports whether a response without details comes from a secured admin port, which shows a probe
// without a login only its status.
func withholdsHealth(answer *http.Response) bool {
	statuses := []int{http.StatusOK, http.StatusServiceUnavailable, http.StatusUnauthorized, http.StatusForbidden}
	return answer.Header.Values(httpguard.ClusterHeader) != nil && slices.Contains(statuses, answer.StatusCode)
}

// examineContainerHealth is examineHealth through the ready socket, which needs no port, certificate or login.
func (app *application) examineContainerHealth(ctx context.Context, b *doctor.Broker) {
	ctx, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	status, err := readysocket.Ask(ctx, app.variable(readysocket.RootVariable))
	if err != nil {
		status.Sentence = fmt.Sprintf("nothing within %v: %v", app.timeout, err)
	}
	b.HealthAddress, b.Health, b.Healthy = "the node", status.Sentence, doctor.AnswerOf(status.Healthy)
	b.DamagedRanges = status.DamagedRanges
	var problems []health.Problem
	if json.Unmarshal(status.Problems, &problems) == nil { // an older release sends none
		addProblems(b, problems)
	}
}
