#!/bin/sh
# Creates under $1 the directories in which users of Kafka's images keep data. Any user may write to them, because
# compose files choose their own, and a new volume inherits the mode. ociimage has the same list.
set -eu
mkdir -p "$1"
cd "$1"
umask 022
for dir in bitnami bitnami/kafka bitnami/kafka/data home/appuser opt/bitnami/kafka opt/kafka tmp/kafka-logs \
  tmp/kraft-broker-logs tmp/kraft-combined-logs tmp/kraft-controller-logs var/lib/kafka var/lib/kafka/data \
  var/lib/ringlog var/log/kafka; do
  mkdir -p "$dir"
  chmod 777 "$dir"
done
chmod 1777 tmp
chown 10001:10001 var/lib/ringlog
