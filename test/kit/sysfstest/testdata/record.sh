#!/bin/sh
# Prints the parts of this machine's sysfs that package affinity reads, as "path:content" and "path -> target".
cd /sys || exit
grep -s . devices/system/cpu/online devices/system/cpu/cpu*/topology/thread_siblings_list \
	devices/system/node/online devices/system/node/has_memory devices/system/node/node*/cpulist devices/system/node/node*/distance
find devices -type f \( -name numa_node -o -name partition -o -name active_slave -o -path '*/bonding/mode' \) -exec grep -H . {} +
{
	find class/block class/net -type l ! -name 'loop*'
	find devices -type l \( -name 'lower_*' -o -path '*/slaves/*' -o -path '*/nvme-subsys*' -name 'nvme*' \)
} | while read -r link; do echo "$link -> $(readlink "$link")"; done
