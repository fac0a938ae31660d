package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"

	"ringlog/frontend/native"
	"ringlog/net/stream"
)

const (
	nativeAddrSetting       = "native-addr"
	nativeAdvertisedSetting = "native-advertised-addr"
)

func (c *Config) nativeEnabled() bool { return c.NativeAddr != "" && c.NativeAddr != "off" }

// resolveNative fills in the native listener. REQUIRES: the Kafka listeners are resolved.
func (r *resolved) resolveNative() (err error) {
	if !r.nativeEnabled() {
		return nil
	}
	e := &listenerConfig{name: "NATIVE", protocol: plaintext}
	if e.listen, err = parseAddress(r.NativeAddr); err != nil {
		return inSetting(nativeAddrSetting, err)
	}
	if slices.ContainsFunc(r.listeners, func(other *listenerConfig) bool { return other.listen.clashes(e.listen) }) {
		return fmt.Errorf("%s: %q is already a Kafka listener: each needs a port of its own", nativeAddrSetting, r.NativeAddr)
	}
	if e.listen.everywhere() {
		e.advertised.host = cmp.Or(r.listenerConfig.advertised.host, r.listenerConfig.listen.host)
	}
	if r.NativeAdvertisedAddr != "" {
		if e.advertised, err = parseAddress(r.NativeAdvertisedAddr); err == nil && e.advertised.everywhere() {
			err = fmt.Errorf("clients cannot connect to the wildcard address %q", r.NativeAdvertisedAddr)
		}
	}
	r.native = e
	return inSetting(nativeAdvertisedSetting, err)
}

// NativeAddr is the address advertised to native clients, or "" if the native protocol is off.
func (s *Server) NativeAddr() string {
	if e := s.config.native; e != nil {
		return e.advertise(e.listen).String()
	}
	return ""
}

// probeNativePort is probePort for the native listener.
func (s *Server) probeNativePort(ctx context.Context) error {
	e := s.config.native
	if e == nil {
		return nil
	}
	socket, err := new(net.ListenConfig).Listen(ctx, "tcp", e.listen.String())
	if err != nil {
		return fmt.Errorf("server: %w", err)
	}
	e.listen.port = uint16(socket.Addr().(*net.TCPAddr).Port)
	return socket.Close()
}

// nativeProtocol has the Kafka listeners' limits, memory and metrics.
func (s *Server) nativeProtocol(options stream.Options) *native.Protocol {
	return native.New(native.Options{
		Security:         s.config.native.guard,
		Broker:           s.broker,
		Memory:           s.kafka.Admission(),
		FrameBytesMax:    min(options.FrameBytesMax, stream.FrameBytesMaxOf(options.Pool.LimitBytes())),
		AutoCreateTopics: s.config.boolean("auto.create.topics.enable"),
		DeleteTopics:     s.config.boolean("delete.topic.enable"),
		Logger:           s.config.Logger,
		Stats:            s.stats,
	})
}
