package niclab

import "strings"

// congestion is a TCP congestion control algorithm, or two as BROKERS/CLIENTS.
type congestion string

func (c congestion) sides() (brokers, clients string) {
	brokers, clients, mixed := strings.Cut(string(c), "/")
	if !mixed {
		clients = brokers
	}
	return brokers, clients
}
