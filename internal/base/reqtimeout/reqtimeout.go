// Package reqtimeout keeps the fixed timeouts of Kafka requests and of franz-go from ending a wait before the user's timeout does.
package reqtimeout

import (
	"math"
	"time"
)

// AttemptMax is the longest RequestTimeoutOverhead that franz-go accepts. It then retries the request.
const AttemptMax = 15 * time.Minute

// AdminMillis is the timeout that kadm gives its requests.
const AdminMillis = 15_000

// Millis converts a timeout for a request's field.
func Millis(timeout time.Duration) int32 { return int32(min(timeout.Milliseconds(), math.MaxInt32)) }

// Attempt is the RequestTimeoutOverhead for a step with that timeout. It leaves time to try other brokers, and is at least franz-go's default.
func Attempt(timeout time.Duration) time.Duration {
	return min(max(timeout/4, 10*time.Second), AttemptMax)
}

// Client is a kgo.Client.
type Client interface{ OptValue(option any) any }

// Of returns the client's RetryTimeout, which commands set to --timeout.
func Of(client Client) time.Duration {
	timeout, _ := client.OptValue("RetryTimeout").(time.Duration)
	return timeout
}

// Extend raises the timeout of a request, in milliseconds, to that of the client.
func Extend(client Client, millis int32) int32 { return max(millis, Millis(Of(client))) }
