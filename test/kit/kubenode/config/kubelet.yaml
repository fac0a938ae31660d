apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
volumePluginDir: /var/lib/kubenode/volume-plugins
clusterDomain: cluster.local
clusterDNS: [10.88.0.1]
resolvConf: ""
authentication:
  x509: {clientCAFile: /var/lib/kubenode/ca.pem}

# Leave the host's settings alone, and accept its swap and cgroup version.
protectKernelDefaults: true
makeIPTablesUtilChains: false
oomScoreAdj: 0
featureGates: {KubeletInUserNamespace: true} # tolerates a missing /dev/kmsg and limits that cannot be raised
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
failCgroupV1: false

# Other users of the host's memory and disk must not cost a pod or an image.
evictionHard: {memory.available: 0%}
imageGCHighThresholdPercent: 100
