#!/usr/bin/env bash
# How fast compaction is, and what a producer feels of it: a topic of random keys is filled, then a producer sends to another one by the
# clock, in turn while the first is compacted and while it is not; in the end it is compacted alone (BENCHMARKS.md). The turns are short, because a device
# changes its speed every few seconds, and the partitions small, so that passes begin and end within a turn.
#
#   tools/compaction.sh [perf produce flags ...]
#
# ROUNDS=10 FILL_BYTES=4294967296 in PARTITIONS=64, KEYS=1000000 VALUE_BYTES=1000 SEGMENT_BYTES=16777216; the producer has
# RATE=20000 records a second for SECONDS_EACH=3. When there is nothing left to compact the last columns of a round say so: fill more.
# DATA=. is a directory on the disk to measure, OUT=./compaction gets the endings .jsonl (every run) and .md (the table).
# KAFKA_PORT=19492 ADMIN_PORT=19493, SERVE_FLAGS are more flags of ringlog serve, RINGLOG is a binary to use instead of building one.
# Needs awk, curl, jq, and a machine on which nothing else runs.
set -euo pipefail
cd "$(dirname "$0")/.."
rounds=${ROUNDS:-10} fill=${FILL_BYTES:-4294967296} keys=${KEYS:-1000000} value=${VALUE_BYTES:-1000} seconds=${SECONDS_EACH:-3} partitions=${PARTITIONS:-64}
data=${DATA:-.} out=${OUT:-./compaction} kafka=127.0.0.1:${KAFKA_PORT:-19492} admin=127.0.0.1:${ADMIN_PORT:-19493}
load=(--record-bytes 1000 --batch-bytes 16384 --connections 4 --depth 32 --partitions 4 --rate "${RATE:-20000}" --duration "${seconds}s"
  --acks all --metrics off --json "$@")

ringlog=${RINGLOG:-bin/ringlog}
[ -n "${RINGLOG:-}" ] || go build -buildvcs=auto -o "$ringlog" ./cmd/ringlog
data=$(mktemp -d "$data/compaction.XXXXXX")
broker=
trap '[ -z "$broker" ] || kill "$broker" 2>/dev/null || true; wait 2>/dev/null || true; rm -rf "$data"' EXIT
trap 'exit 130' INT TERM
# shellcheck disable=SC2086 # SERVE_FLAGS are words
"$ringlog" serve --data-dir "$data/broker" --kafka-addr "$kafka" --admin-addr "$admin" --set log.cleaner.backoff.ms=50 ${SERVE_FLAGS:-} 2>"$data/broker.log" &
broker=$!
until "$ringlog" topic list --brokers "$kafka" >/dev/null 2>&1; do
  kill -0 "$broker" 2>/dev/null || { echo "compaction: the broker did not start:" >&2; tail -5 "$data/broker.log" >&2; exit 1; }
  sleep 0.1
done

# figures prints what compaction has done since the start, as JSON.
figures() {
  curl -fsS "http://$admin/metrics" | awk '
    /^ringlog_engine_compaction(s_total|_seconds_total|_read_bytes_total|_write_bytes_total|_dropped_records_total) / {
      sub(/^ringlog_engine_compaction(s_total$)?/, "", $1); sub(/^_/, "", $1); sub(/_total$/, "", $1); f[$1 == "" ? "passes" : $1] = $2
    }
    END { printf "{"; for (name in f) { printf "%s\"%s\": %s", comma, name, f[name]; comma = ", " } print "}" }'
}
produce() { "$ringlog" perf produce --brokers "$kafka" --topic load --server-pid "$broker" "${load[@]}"; }
# measure PHASE ROUND: keeps a report of the producer, with what compaction had done before it and behind it.
measure() {
  local before report
  before=$(figures)
  report=$(produce)
  jq -c --arg phase "$1" --argjson round "$2" --argjson before "$before" --argjson after "$(figures)" '{phase: $phase, round: $round, before: $before, after: $after} + .' <<<"$report" >>"$out.jsonl"
}
policy() { "$ringlog" topic alter keys --brokers "$kafka" --set "cleanup.policy=$1" --set min.cleanable.dirty.ratio=0.01 >/dev/null; }
beside() {
  policy compact
  measure beside "$1"
  policy delete
}

: >"$out.jsonl"
"$ringlog" topic create load --brokers "$kafka" --partitions 4 >/dev/null
"$ringlog" topic create keys --brokers "$kafka" --partitions "$partitions" --config "segment.bytes=${SEGMENT_BYTES:-16777216}" >/dev/null
echo "compaction: filling" >&2
awk -v count="$((fill / value))" -v keys="$keys" -v bytes="$value" 'BEGIN {
  srand(1); value = sprintf("%" bytes "s", ""); gsub(/ /, "v", value)
  for (i = 0; i < count; i++) printf "%d:%s\n", int(rand() * keys), value
}' | "$ringlog" produce keys --brokers "$kafka" --key-delimiter : >/dev/null
sync
produce >/dev/null # memory is touched for the first time
for round in $(seq "$rounds"); do
  echo "compaction: round $round of $rounds" >&2
  [ $((round % 2)) = 0 ] || measure alone "$round"
  beside "$round"
  [ $((round % 2)) = 1 ] || measure alone "$round"
done
echo "compaction: the rest" >&2
before=$(figures)
policy compact
until sleep 1 && after=$(figures) && sleep 0.5 && [ "$(figures)" = "$after" ]; do :; done # also when there is none
jq -nc --argjson before "$before" --argjson after "$after" '{phase: "compaction", before: $before, after: $after}' >>"$out.jsonl"

jq -rn --slurpfile runs "$out.jsonl" --argjson log "$((fill / partitions))" '
  def median: sort | .[length / 2 | floor];
  def spread(f): "\(map(f) | median) [\(map(f) | min)..\(map(f) | max)]";
  def ms: . / 10 | round / 100;
  def delta(f): (.after | f) - (.before | f);
  def speed(seconds): seconds as $s | if $s > 0 then "\((map(delta(.read_bytes)) | add) / 1e6 / $s | round) read, \((map(delta(.write_bytes)) | add) / 1e6 / $s | round) written, \((map(delta(.passes)) | add) * $log / 1e6 / $s | round) of log" else "nothing was left to compact" end;
  ($runs | map(select(.environment))[0].environment | "\(.cpu_model), \(.cores) cores, \(.kernel), commit \(.commit // "unknown")"), "",
  ($runs | map(select(.phase == "compaction")) | "compaction when nobody appends, MB/s: \(speed(map(delta(.seconds)) | add))"), "",
  "| producer | MB/s | p50 ms, median [least..most] | p99 ms | p99.9 ms | server CPU, % of a core | compaction, MB/s |", "|---|---|---|---|---|---|---|",
  ($runs | map(select(.phase != "compaction")) | group_by(.phase)[] |
    "| \(.[0].phase) | \(map(.mb_per_s) | median | round) | \(spread(.ack_latency_us.p50 | ms)) | \(spread(.ack_latency_us.p99 | ms)) | \(spread(.ack_latency_us.p999 | ms)) | \(map((.cpu.server.user // 0) + (.cpu.server.system // 0)) | median | round) | \(if .[0].phase == "beside" then speed(map(.seconds) | add) else "" end) |"),
  ($runs | map(select(.phase != "compaction")) | group_by(.round) | map(INDEX(.phase)) |
    "beside / alone, round by round: p50 \(spread(.beside.ack_latency_us.p50 / .alone.ack_latency_us.p50 | . * 100 | round / 100)), p99 \(spread(.beside.ack_latency_us.p99 / .alone.ack_latency_us.p99 | . * 100 | round / 100))")
  ' >"$out.md"
cat "$out.md"
