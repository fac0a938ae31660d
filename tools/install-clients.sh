#!/usr/bin/env bash
# Installs the Kafka clients that test/clienttest runs, in the versions that are pinned
# here and in its testdata, into the directory that is named. Uses the package managers as
# they are set up. A client whose language is not there is left out, and named.
# With "java" or "python" after the directory, only that language's clients are installed.
set -euo pipefail
cd "$(dirname "$0")/.."
mkdir -p "$1"
to=$(cd "$1" && pwd)
from=test/clienttest/testdata
kafka_versions=("java 4.4.0" "java-2.8 2.8.2") # folder, version
maven_copy=org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies

# need CLIENTS DEBIAN_PACKAGES CHECK: whether the check, a command line, succeeds, or does so once the packages are installed.
need() {
  local clients=$1 packages=$2 check=$3
  eval "$check" >/dev/null 2>&1 && return
  if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    echo "installing $packages for $clients" >&2
    # shellcheck disable=SC2086 # they are several words
    { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y $packages; } >/dev/null || true
    eval "$check" >/dev/null 2>&1 && return
  fi
  echo "LEFT OUT: $clients, for want of what Debian calls $packages" >&2
  return 1
}

go_clients() {
  mkdir -p "$to/go"
  go build -C "$from/golang" -o "$to/go/" ./sarama ./segmentio
}

python_clients() {
  python3 -m venv "$to/python"
  "$to/python/bin/pip" install --quiet --disable-pip-version-check -r "$from/python/requirements.txt"
  python3 -m venv "$to/python-2.0"
  "$to/python-2.0/bin/pip" install --quiet --disable-pip-version-check kafka-python==2.0.2 six
  # The copy of six in that release cannot be imported since Python 3.12.
  local packages
  packages=$("$to/python-2.0/bin/python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
  cp "$packages/six.py" "$packages/kafka/vendor/six.py"
  cp "$from"/python/*.py "$to/python/"
}

javascript_clients() {
  mkdir -p "$to/javascript"
  cp "$from"/javascript/* "$to/javascript/"
  npm install --prefix "$to/javascript" --silent --no-audit --no-fund --no-package-lock
  ln -sf "$(command -v node)" "$to/javascript/node"
}

java_clients() {
  local each folder version
  for each in "${kafka_versions[@]}"; do
    read -r folder version <<<"$each"
    mkdir -p "$to/$folder/classes"
    mvn --batch-mode --quiet -f "$from/java/pom.xml" "$maven_copy" -Dkafka.version="$version" -DoutputDirectory="$to/$folder/lib"
    javac -nowarn -Xlint:none -cp "$to/$folder/lib/*" -d "$to/$folder/classes" "$from"/java/*.java
    if [ "$folder" = java ]; then javac -cp "$to/java/lib/*" -d "$to/java/classes" "$from"/java/current/*.java; fi
    ln -sf "$(command -v java)" "$to/$folder/java"
  done
}

if [ "${2:-}" != java ]; then
  if need "kafka-python, confluent-kafka and aiokafka" "python3 python3-venv" "python3 -c 'import ensurepip'"; then python_clients; fi
  if [ "${2:-}" = python ]; then exit; fi
  go_clients
  if need "kafkajs" "nodejs npm" "node --version && npm --version"; then javascript_clients; fi
  kerberos="krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit kcat"
  need "Kerberos logins" "$kerberos" "dpkg -s $kerberos" || true
fi
if need "Kafka's own clients and tools, and Kafka Streams" "default-jdk-headless maven" "javac -version && mvn --version"; then java_clients; fi
