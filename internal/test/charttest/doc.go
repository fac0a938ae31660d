// Package charttest checks the Helm chart: its output, its upgrades against a Kubernetes API server, and its pods
// under Podman. Most tests run only in `make deploy-test`.
package charttest
