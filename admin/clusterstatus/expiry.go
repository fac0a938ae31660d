package clusterstatus

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// BrokerExpiry is one broker's line in `ringlog cluster expiry`.
type BrokerExpiry struct {
	Broker int32 `json:"broker"`
	State  State `json:"state"`
	// Expiry is nil if the broker is down or is not Ringlog, or the user lacks Describe on the cluster.
	Expiry *adminwire.Expiry `json:"expiry"`
	// Resumed and Error are the outcome of ResumeExpiry for a broker that was paused.
	Resumed bool   `json:"resumed,omitempty"`
	Error   string `json:"error,omitempty"`
}

// Expiry returns each broker's view of the time.
func (s *Status) Expiry() []BrokerExpiry {
	brokers := []BrokerExpiry{}
	for _, b := range s.Brokers {
		brokers = append(brokers, BrokerExpiry{Broker: b.ID, State: b.State, Expiry: b.facts.Expiry})
	}
	return brokers
}

// ResumeExpiry tells each paused broker that this machine has the correct time.
func (s *Status) ResumeExpiry(ctx context.Context, client *kgo.Client, timeout time.Duration) []BrokerExpiry {
	brokers := s.Expiry()
	for i := range brokers {
		b := &brokers[i]
		if b.Expiry == nil || b.Expiry.Paused == "" {
			continue
		}
		if err := resumeExpiry(ctx, client.Broker(int(b.Broker)), timeout); err != nil {
			b.Error = err.Error()
			continue
		}
		b.Resumed, s.Brokers[i].facts.Expiry = true, nil // decoding would keep the fields that are now omitted
		s.Brokers[i].readFacts(ctx, &timedBroker{broker: client.Broker(int(b.Broker)), timeout: timeout})
		b.Expiry = s.Brokers[i].facts.Expiry
	}
	return brokers
}

func resumeExpiry(ctx context.Context, broker *kgo.Broker, timeout time.Duration) error {
	stated, err := json.Marshal(adminwire.ResumeExpiry{NowMillis: time.Now().UnixMilli()})
	if err != nil {
		return err
	}
	request := kmsg.NewPtrUpdateFeaturesRequest()
	request.TimeoutMillis = int32(timeout.Milliseconds())
	request.UnknownTags.Set(adminwire.ResumeExpiryTag, stated)
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return err
	}
	var result adminwire.ResumeExpiryResult
	if !readTag(&response.UnknownTags, adminwire.ResumeExpiryTag, &result) {
		return errors.New("the broker does not support this request")
	}
	if result.Error != "" {
		return errors.New(result.Error)
	}
	return nil
}
