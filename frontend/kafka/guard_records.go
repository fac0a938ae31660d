package kafka

import (
	"cmp"
	"errors"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/meta"
)

// checkSpan authorizes a topic of a Produce or Fetch, whether or not its name exists.
func (s *session) checkSpan(op meta.Operation, span *topicSpan, topic *broker.Topic) error {
	switch {
	case topic != nil:
		return s.security.CheckTopic(op, topic.ID, topic.Name)
	case span.name != "":
		return s.security.Check(op, meta.ACLTopic, span.name)
	}
	return nil // an unknown id, which has its error already
}

// guard charges the request and fails the partitions that the principal may not write.
func (c *produceCall) guard(body []byte) {
	s := c.session.security
	if s.Charge(security.ProduceRate, c.clientID, len(body)); !s.Enforcing() {
		return
	}
	c.produce.Letters = s
	for i := range c.topics {
		parts := c.produce.Parts[c.topics[i].start:c.topics[i].end]
		if len(parts) == 0 {
			continue
		}
		denial := c.session.checkSpan(meta.OpWrite, &c.topics[i], parts[0].Topic)
		for j := range parts {
			if denial == nil && len(c.produce.TransactionalID) == 0 && !security.IsTransactional(parts[j].Records) {
				continue
			}
			if err := cmp.Or(s.CheckBatch(string(c.produce.TransactionalID), parts[j].Records), denial); err != nil {
				parts[j].Topic, parts[j].Err = nil, err
			}
		}
	}
}

// guard fails the partitions that the principal may not read, those from the fetch session included.
func (c *fetchCall) guard() {
	s := c.session.security
	if limit := s.FetchBytesMax(c.clientID, c.fetch.BytesMax); limit < c.fetch.BytesMax {
		c.fetch.BytesMax, c.fetch.BytesMin = limit, min(c.fetch.BytesMin, limit)
	}
	if !s.Revocable() {
		return
	}
	for i := range c.topics {
		parts := c.fetch.Parts[c.topics[i].start:c.topics[i].end]
		if len(parts) == 0 || errors.Is(parts[0].Err, security.ErrTopicDenied) {
			continue
		}
		if err := c.session.checkSpan(meta.OpRead, &c.topics[i], parts[0].Topic); err != nil {
			for j := range parts {
				parts[j].Topic, parts[j].Err, parts[j].Diverges, parts[j].Redirected = nil, err, false, false
				parts[j].HighWatermark, parts[j].LastStable, parts[j].Start = -1, -1, -1
			}
		}
	}
}

// checkQuota withholds the response before anything is read, if the client is over its fetch quota.
func (c *fetchCall) checkQuota() {
	pause := c.session.security.FetchPause(c.clientID)
	c.withheld = pause > 0
	c.session.security.Mute(pause)
}

// charge counts the fetched bytes, or withholds them if other clients have used up the quota since checkQuota.
func (c *fetchCall) charge() {
	s := c.session.security
	if !s.HasQuotas() || c.refused != nil {
		return
	}
	pause, ok := s.SpendFetch(c.clientID, c.fetch.Bytes())
	c.withheld = !ok
	s.Mute(pause)
}

// throttleMillis is positive for a withheld response even if its pause has already ended. Clients take a response
// without partitions and without a throttle time for a fault.
func (c *fetchCall) throttleMillis() int32 {
	if c.withheld {
		return max(c.session.throttleMillis(), 1)
	}
	return c.session.throttleMillis()
}

// receiveHot charges the time that decoding and starting a Produce or Fetch takes.
func (s *session) receiveHot(r *request) error {
	err := r.api.receive(s, r)
	if s.security.HasQuotas() {
		s.security.ChargeTime(s.clientID, instant()-r.receivedAt)
	}
	return err
}
