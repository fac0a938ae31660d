// Package charttest checks the Helm chart: its output, its upgrades against a Kubernetes control plane, and its pods
// on the node of package kubenode. Most tests run only in `make deploy-test`.
package charttest
