package server

import "ringlog/frontend/admin"

// consoleRoutes returns the routes of the web console. The broker does not exist yet.
func (s *Server) consoleRoutes() []admin.Route { return nil }

// registerConsoleQueries registers the console's peer calls with s.view, also on a broker without an admin port.
func (s *Server) registerConsoleQueries() {}
