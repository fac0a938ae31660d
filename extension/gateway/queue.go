package gateway

import (
	"cmp"
	"context"
	"errors"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

// Queue workers without a connection. The node that has the request keeps no state:
//
//	FetchJobs ──join─────▶ coordinator: one proxy member per topic and frontend
//	          ──lock─────▶ a leader that has jobs (queue_watch.go): a lease holds a broker.ShareSession
//	          ──fetch────▶ that leader: the locked offsets, read like any others
//	Acknowledge ─settle──▶ leader of the receipt's partition

// jobsMax bounds the jobs of one request.
const jobsMax = 1000

// worker is who may use a lease.
type worker struct {
	Group     string
	Topic     topicID
	Principal string
}

// worker authorizes what ShareGroupHeartbeat, ShareFetch and ShareAcknowledge need.
func (s *session) worker(groupID, name string) (worker, *broker.Topic, error) {
	if err := s.admit(); err != nil {
		return worker{}, nil, err
	}
	topic, err := s.groupTopic(meta.OpRead, groupID, name)
	if err == nil {
		err = s.security.CheckSubscription(groupID, []string{name})
	}
	if err != nil {
		return worker{}, nil, err
	}
	return worker{groupID, topic.ID, s.security.Principal()}, topic, nil
}

type joinRequest struct {
	Group, Topic string
	StartAtEnd   bool `json:",omitempty"` // needs meta.FeatureQueueAtEnd
	// Frontend is the client id of the proxy member. Release 0.9.0 neither sends nor reads it.
	Frontend string `json:",omitempty"`
}

// httpFrontend is the client id of the built-in HTTP frontend.
const httpFrontend = "http"

// frontendName is what a queue's description shows as the client of the session's workers.
func (s *session) frontendName() string { return cmp.Or(s.clientID, "embedded") }

type membership struct{ Epoch, IntervalMillis int32 }

// join creates the group or keeps its proxy member alive, which blocks resets and deletion as any worker does.
func (g *Gateway) join(ctx context.Context, request joinRequest) (membership, error) {
	var response message[membership]
	err := g.retry(ctx, func() error {
		coordinator, err := g.Broker.FindGroupCoordinator(ctx, request.Group)
		if err == nil {
			response, err = g.calls.join.call(ctx, coordinator.ID, message[joinRequest]{Body: request})
		}
		return err
	})
	return response.Body, err
}

func (g *Gateway) serveJoin(ctx context.Context, request message[joinRequest]) (response message[membership], err error) {
	q := request.Body
	// Frontends do not share a member, because each change of its client id is a durable write.
	member, client := share.ProxyMemberPrefix+q.Topic, cmp.Or(q.Frontend, httpFrontend)
	if client != httpFrontend {
		member += "/" + client
	}
	joined, err := g.Broker.ShareHeartbeat(ctx, &group.ShareHeartbeat{
		GroupID: q.Group, MemberID: member, Epoch: group.JoinEpoch, Names: []string{q.Topic}, ClientID: client,
		RinglogWorker: true, StartAtEnd: q.StartAtEnd,
	})
	if err != nil {
		return response, queueError(err)
	}
	response.Body = membership{joined.Epoch, joined.HeartbeatIntervalMillis}
	return response, nil
}

var queueCodes = [...]struct {
	err  error
	code extension.Code
}{
	{share.ErrNotHeld, extension.ErrConflict},
	{share.ErrRenewDisabled, extension.ErrInvalid},
	{share.ErrSnapshot, extension.ErrStorage},
	{group.ErrInvalidRequest, extension.ErrInvalid},
	{group.ErrGroupFull, codeFinal},
	{group.ErrMembersFull, codeFinal},
	{broker.ErrShareSessionLimit, codeFinal},
	{broker.ErrShareUnconfirmed, extension.ErrUnavailable},
}

// queueError is translate with the errors of share groups.
func queueError(err error) *extension.Error {
	for _, row := range queueCodes {
		if errors.Is(err, row.err) {
			return fail(row.code, "%v", err)
		}
	}
	return translate(err)
}
