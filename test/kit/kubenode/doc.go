// Package kubenode runs tests on a Kubernetes cluster of one node: etcd, the control plane, CoreDNS, containerd, the
// kubelet and kube-proxy. The test process runs on that node, so it reaches pods and Services by name and address.
//
// [Isolate] gives the test binary its own network, mount, process, host name, IPC and cgroup namespaces. They have no
// route out, and the kernel's global settings are read-only in them. All tests of a package share one cluster, which
// starts on first use, and each takes a [Namespace] of it. Nothing is stopped by hand: the kernel ends every process and
// drops every mount with the namespaces.
//
// It needs root and the programs of tools/install-chart-tools.sh. The node also needs cgroup v1.
package kubenode
