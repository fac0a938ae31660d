package clientmetrics

import (
	"cmp"
	"fmt"
	"slices"
)

const (
	// slowSeconds is the mean time from send to acknowledgement from which a producer counts as slow.
	slowSeconds = 0.025
	// fastSeconds is the request time below which neither the network nor a broker is blamed.
	fastSeconds = 0.005
	// comparableSeconds is the age up to which the slots of Traffic cover the minute before a push.
	comparableSeconds = 90
)

// Place says where a producer is slow.
type Place string

// The places.
const (
	Unknown       Place = "unknown" // no produce requests, or no recent push
	Nowhere       Place = "ok"
	NotInRequests Place = "requests-ok" // the client does not report how long it batches
	InClient      Place = "client"
	InNetwork     Place = "network"
	InBroker      Place = "broker"
	InQuota       Place = "quota"
	Failing       Place = "errors"
	Unclear       Place = "unclear"
)

// Verdict has a Reason if there is a problem.
type Verdict struct {
	Place  Place  `json:"place"`
	Reason string `json:"reason,omitempty"`
}

func (v Verdict) rank() int {
	switch v.Place {
	case Unknown:
		return 0
	case Nowhere, NotInRequests:
		return 1
	}
	return 2
}

// judge compares both views. Fetches get no verdict, because they wait for records by design.
func judge(c *Client, t Totals, complete bool) Verdict {
	r, inBroker := c.Reported, orZero(c.Measured.ProduceSeconds)
	switch {
	case t.Produces == 0:
		return Verdict{Place: Unknown}
	case t.Errors > t.Produces/10:
		return Verdict{Failing, fmt.Sprintf("%.0f of %.0f produce requests failed. The client's log has the errors.", t.Errors, t.Produces)}
	case t.Throttled > t.Produces/10:
		return Verdict{InQuota, fmt.Sprintf("A quota throttled %.0f of %.0f produce requests. See `ringlog quota list`.", t.Throttled, t.Produces)}
	case r == nil || r.ProduceSeconds == nil || r.AgeSeconds > comparableSeconds:
		if inBroker >= slowSeconds {
			return slowBroker(c)
		}
		return Verdict{Place: Unknown}
	}
	queue, request := orZero(r.QueueSeconds), max(*r.ProduceSeconds, inBroker) // the brokers' figure is newer
	// Records also queue behind slow requests, but then one is in flight most of the time (Little's law).
	inFlight := t.PeakRate * request
	switch {
	case queue+request < slowSeconds && r.BatchBytes == nil: // librdkafka's queue time starts when the batch is complete
		return Verdict{Place: NotInRequests}
	case queue+request < slowSeconds:
		return Verdict{Place: Nowhere}
	case queue > request && inFlight < 0.5 && complete:
		return Verdict{InClient, fmt.Sprintf("Records wait %s in the producer, and requests take %s. Check `linger.ms` and the client's CPU.", millis(queue), millis(request))}
	case request < fastSeconds && complete:
		return Verdict{Unclear, fmt.Sprintf("Records wait %s behind requests that take only %s. Raise `batch.size`, then check the client's CPU and the bandwidth.",
			millis(queue), millis(request))}
	case inBroker >= request/2 && (complete || inBroker >= slowSeconds):
		return slowBroker(c)
	case !complete:
		return Verdict{Unclear, fmt.Sprintf("Records take %s, and some of the brokers' figures are missing.", millis(queue+request))}
	case t.PeakSeconds >= request/2:
		return Verdict{Unclear, fmt.Sprintf("Requests take %s. Brokers need %s now, but up to %s in the last 3 minutes. See `ringlog stalls`.",
			millis(request), millis(inBroker), millis(t.PeakSeconds))}
	}
	return Verdict{InNetwork, fmt.Sprintf("Requests take %s, of which brokers need %s. Check the network, then CPU shortage on either side and slow callbacks.",
		millis(request), millis(inBroker))}
}

func slowBroker(c *Client) Verdict {
	worst := slices.MaxFunc(c.Brokers, func(a, b Broker) int { return cmp.Compare(orZero(a.ProduceSeconds), orZero(b.ProduceSeconds)) })
	return Verdict{InBroker, fmt.Sprintf("Requests spend %s in broker %d. `ringlog stalls` shows why.", millis(orZero(worst.ProduceSeconds)), worst.ID)}
}

func millis(seconds float64) string { return fmt.Sprintf("%.1f ms", 1000*seconds) }
