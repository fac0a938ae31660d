package server

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"ringlog/meta"
	"ringlog/net/stream"
)

const (
	addressLimitsSetting = "max.connections.per.ip.overrides"
	listenerPrefix       = "listener.name."
	listenerLimitSuffix  = ".max.connections"
	hostLookupTimeout    = 5 * time.Second
)

// addressLimits is max.connections.per.ip.overrides by address.
type addressLimits map[netip.Addr]int

// lookUpAddressLimits resolves the hosts of a valid setting. A host name stands for all its addresses.
func lookUpAddressLimits(ctx context.Context, value string) (limits addressLimits, warnings []SettingWarning) {
	ctx, cancel := context.WithTimeout(ctx, hostLookupTimeout)
	defer cancel()
	limits = addressLimits{}
	hosts, _ := meta.ParseHostLimits(value)
	for _, host := range hosts {
		addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host.Host)
		if err != nil {
			warnings = append(warnings, SettingWarning{addressLimitsSetting, err.Error(), "max.connections.per.ip applies to that host", "correct the name, or write its address", true})
		}
		for _, address := range addresses {
			limits[address.Unmap().WithZone("")] = host.Limit
		}
	}
	return limits, warnings
}

// applyAddressLimits makes a value of max.connections.per.ip.overrides apply to new connections.
func (s *Server) applyAddressLimits(ctx context.Context, value string) []SettingWarning {
	limits, warnings := lookUpAddressLimits(ctx, value)
	s.addressLimits.Store(&limits)
	return warnings
}

// listenerLimitName is listener.name.NAME.max.connections, spelt as a variable would give it.
func listenerLimitName(listener string) string {
	return listenerPrefix + strings.NewReplacer("_", ".", "-", ".").Replace(strings.ToLower(listener)) + listenerLimitSuffix
}

// setListenerLimit reports false if name is not listener.name.NAME.max.connections.
func (c *Config) setListenerLimit(name, value string) bool {
	rest, prefixed := strings.CutPrefix(name, listenerPrefix)
	listener, suffixed := strings.CutSuffix(rest, listenerLimitSuffix)
	if !prefixed || !suffixed {
		return false
	}
	if limit, err := strconv.ParseUint(value, 10, 31); err == nil {
		c.listenerLimits = with(c.listenerLimits, listenerLimitName(listener), int(limit))
	} else {
		c.noteInvalid(name, "it is not a number of connections")
	}
	return true
}

// listenLimited is listen with the connection limits of a listener, of single addresses and of the process's descriptors.
func (s *Server) listenLimited(ctx context.Context, e *listenerConfig, options stream.Options, listen listenFunc) (listener, error) {
	limit, limited := s.config.listenerLimits[listenerLimitName(e.name)]
	options.AddressLimit = func(address netip.Addr) (int, bool) {
		if limited && limit == 0 { // ConnectionsMax cannot be 0
			return 0, true
		}
		ofAddress, found := (*s.addressLimits.Load())[address.WithZone("")]
		return ofAddress, found
	}
	options.HasRoom = func() bool { return s.hasRoomForClient(options.Metrics) }
	if limit == 0 {
		return listen(ctx, e.listen.String(), options)
	}
	options.ConnectionsMax = min(options.ConnectionsMax, limit)
	l, err := listen(ctx, e.listen.String(), options)
	if err != nil {
		return nil, err
	}
	return limitedListener{l, limit}, nil
}

// limitedListener keeps its own limit when max.connections changes.
type limitedListener struct {
	listener
	connectionsMax int
}

func (l limitedListener) SetLimits(connectionsMax, perAddressMax int) {
	l.listener.SetLimits(min(connectionsMax, l.connectionsMax), perAddressMax)
}
