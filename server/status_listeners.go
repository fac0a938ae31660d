package server

import (
	"context"

	"ringlog/buffer"
	"ringlog/frontend/kafka"
	"ringlog/meta"
	"ringlog/net/stream"
)

// listenForStatus applies the connection limits of own, because a limit of 0 keeps an address out. After an error it also
// returns the listeners that are open.
func (s *Server) listenForStatus(ctx context.Context, own *meta.Image, serves kafka.Options) (listeners listenerGroup, err error) {
	if s.config.isController() {
		return nil, nil
	}
	serves.StatusOnly, serves.FrameBytesMax = true, holdRequestBytesMax
	protocol := kafka.New(serves)
	options := stream.Options{Pool: buffer.NewPool("frames", 16*holdRequestBytesMax), FrameBytesMax: holdRequestBytesMax, OversizedFrames: true, HalfClose: true, Logger: s.config.Logger}
	options.Metrics, options.ResetUnanswered = new(stream.Metrics), true
	defaults := s.config.defaults.WithDynamic(own, s.config.nodeID)
	options.ConnectionsMax, options.ConnectionsPerAddressMax = s.limit(defaults, "max.connections"), s.limit(defaults, "max.connections.per.ip")
	overrides, _ := meta.BrokerConfigKey(addressLimitsSetting)
	s.applyAddressLimits(ctx, defaults.DescribeBroker(overrides).Value) // logWarnings has reported unknown hosts
	listen := func(ctx context.Context, addr string, options stream.Options) (listener, error) {
		return stream.Listen(ctx, addr, options)
	}
	for _, e := range s.config.listeners {
		options.Protocol, options.TLS = protocol.ForListener(kafka.Listener{Name: e.name, Security: e.guard}), e.guard.TLS
		l, err := s.listenLimited(ctx, e, options, listen)
		if err != nil {
			return listeners, inSetting("listener "+e.name, err)
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}

func closeStatusListeners(listeners listenerGroup) {
	ctx, cancel := context.WithTimeout(context.Background(), adminStopTimeout)
	defer cancel()
	_ = listeners.Shutdown(ctx) // an aborted status request does no harm
}
