#!/usr/bin/env bash
# Measures the produce throughput of Ringlog and Kafka over TLS, in turns, both without fsync.
#
#   tools/tls-beside-kafka.sh KAFKA_LIBS [perf produce flags ...]
#
# KAFKA_LIBS is the directory of Kafka's jars. ROUNDS=3 DURATION=3s WARM_ROUNDS=4 PORT=19692 DATA=. MEMORY=1GiB
# JAVA_OPTIONS=-Xmx1g. RINGLOG is a binary to use instead of building one. Needs java and openssl.
set -euo pipefail
libs=${1:?usage: tools/tls-beside-kafka.sh KAFKA_LIBS} port=${PORT:-19692}
shift
dir=$(mktemp -d "${DATA:-$PWD}/tls.XXXXXX")
trap 'jobs -p | xargs -r kill; wait; rm -rf "$dir"' EXIT
ringlog=${RINGLOG:-$dir/ringlog}
[ -n "${RINGLOG:-}" ] || go build -o "$ringlog" ./cmd/ringlog
read -ra java <<<"java ${JAVA_OPTIONS:--Xmx1g}"

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=broker -addext subjectAltName=IP:127.0.0.1 -keyout "$dir/key.pem" -out "$dir/ca.pem" 2>/dev/null
cat "$dir/ca.pem" >>"$dir/key.pem"
cat >"$dir/kafka.properties" <<END
process.roles=broker,controller
node.id=1
listeners=SSL://127.0.0.1:$((port + 1)),CONTROLLER://127.0.0.1:$((port + 2))
listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:$((port + 2))
inter.broker.listener.name=SSL
ssl.keystore.type=PEM
ssl.keystore.location=$dir/key.pem
ssl.truststore.type=PEM
ssl.truststore.location=$dir/ca.pem
log.dirs=$dir/kafka
log.segment.delete.delay.ms=0
log.initial.task.delay.ms=0
END
"${java[@]}" -cp "$libs/*" kafka.tools.StorageTool format --cluster-id cmluZ2xvZy1wZWVycy0wMQ --config "$dir/kafka.properties" >&2
"${java[@]}" -cp "$libs/*" kafka.Kafka "$dir/kafka.properties" >&2 &
"$ringlog" serve --data-dir "$dir/data" --kafka-addr "SSL://127.0.0.1:$port" --admin-addr off --memory "${MEMORY:-1GiB}" \
  --set "ssl.keystore.location=$dir/key.pem" --set log-level=error >&2 &

systems=(ringlog kafka)
for round in $(seq $((1 - ${WARM_ROUNDS:-4})) "${ROUNDS:-3}"); do
  for i in 0 1; do
    target=("tls$round" --brokers "127.0.0.1:$((port + i))" -X "tls.ca=$dir/ca.pem" --wait 90s)
    result=$("$ringlog" perf produce "${target[@]}" --durability written --duration "${DURATION:-3s}" "$@" | grep throughput)
    "$ringlog" topic delete "${target[@]}" >/dev/null
    [ "$round" -lt 1 ] || echo "round $round ${systems[i]} $result"
  done
done
