package server

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"ringlog/admin/endpoint"
	"ringlog/cluster/restart"
	"ringlog/meta"
)

// restartProbes pace rolling restarts. /restartz covers the cluster. /insyncz covers this node only, so that one
// failed node does not make the others unready; when it passes on every node, so does /restartz.
// /stopz delays a stop that has already been decided; see stop_hook.go.
func (s *Server) restartProbes() []endpoint.Probe {
	return []endpoint.Probe{
		{Path: "/restartz", Check: s.probeRestart},
		{Path: "/insyncz", Check: s.probeInSync},
		{Path: "/stopz", Check: s.probeStop, BeginWait: s.beginStopProbe},
	}
}

func (s *Server) probeNames(ctx context.Context) restart.Names {
	if s.mustHideNames(ctx) {
		return restart.WithoutNames
	}
	return restart.WithNames
}

// confirmedImage returns current metadata if this node is healthy, and nil on a standalone broker.
func (s *Server) confirmedImage(ctx context.Context) (*meta.Image, error) {
	if health := s.health(ctx); !health.Healthy {
		return nil, errors.New(health.Sentence)
	}
	if s.cluster == nil {
		return nil, nil
	}
	return s.cluster.ConfirmedImage(ctx)
}

func (s *Server) probeInSync(ctx context.Context) (string, error) {
	image, err := s.confirmedImage(ctx)
	if image != nil {
		if err = restart.Lagging(image, s.config.nodeID, s.probeNames(ctx)); err == nil {
			err = s.cluster.CheckOwnLinks(image)
		}
	}
	if err != nil {
		return "", fmt.Errorf("not in sync: %w", err)
	}
	return "in sync", nil
}

func (s *Server) probeRestart(ctx context.Context) (string, error) {
	const unsafe = "not safe to stop a node: "
	image, err := s.confirmedImage(ctx)
	if err != nil {
		return "", fmt.Errorf(unsafe+"%w", err)
	}
	if image == nil {
		return "standalone: there is no other node to wait for", nil
	}
	var reasons []string
	nodes := restart.Needed(image)
	for _, node := range nodes {
		if err := restart.Lagging(image, node, s.probeNames(ctx)); err != nil {
			reasons = append(reasons, err.Error())
		}
	}
	if len(reasons) > 0 {
		return "", errors.New(unsafe + strings.Join(reasons, "; "))
	}
	// A lost host stays in the metadata until its session times out.
	if silent := s.cluster.Unconfirmed(ctx, image.Index, nodes, len(nodes)); len(silent) > 0 {
		return "", fmt.Errorf(unsafe+"nodes %v do not respond with current metadata", silent)
	}
	if err := s.cluster.CheckLinks(ctx, nodes); err != nil {
		return "", fmt.Errorf(unsafe+"%w", err)
	}
	if limits := restart.Limits(image, s.probeNames(ctx)); limits != "" {
		return "safe to stop one node, except that " + limits, nil
	}
	return "safe to stop one node", nil
}

func (s *Server) probeStop(ctx context.Context) (string, error) {
	return s.checkStop(func() error { return s.cluster.CheckStop(ctx, s.probeNames(ctx)) })
}

// checkStop calls inCluster if this node is serving in a cluster.
func (s *Server) checkStop(inCluster func() error) (string, error) {
	switch state(s.state.Load()) {
	case stateStarting, stateStopping, stateStopped:
		return "this node is not serving", nil
	}
	if s.cluster == nil {
		return "standalone: there is no other node to wait for", nil
	}
	if err := inCluster(); err != nil {
		return "", fmt.Errorf("not safe to stop this node: %w", err)
	}
	return "no node to wait for", nil
}
