# Functions that fetch jars and compile the JVM clients. Source this file. All output goes to $CACHE.
# shellcheck shell=bash
set -euo pipefail
jvm=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
: "${CACHE:?a folder for downloads and builds}"
mkdir -p "$CACHE"
. "$jvm/../install.sh"

# The processes are short-lived, so the C1 compiler and the serial collector are fastest.
java=(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx256m -Dorg.slf4j.simpleLogger.defaultLogLevel=error)

install_jdk() {
    command -v javac >/dev/null && command -v mvn >/dev/null || packages default-jdk-headless maven
}

# jars DIR POM [-Dproperty=value…]: downloads the POM's dependencies to DIR unless they are current.
jars() {
    local dir=$1 pom=$2 wanted
    shift 2
    install_jdk
    wanted="$(sha256sum < "$pom") $*"
    [ "$(cat "$dir/.complete" 2>/dev/null)" = "$wanted" ] && return
    rm -rf "$dir"
    timeout 600 mvn -q -B -f "$pom" "$@" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$dir" >&2
    echo "$wanted" > "$dir/.complete"
}

# compile CLASSES JARS SOURCES: compiles a client together with the shared classes.
compile() {
    rm -rf "$1"
    mkdir -p "$1"
    find "$3" "$jvm/src" -name '*.java' -exec \
        javac -proc:none -Xlint:all,-deprecation,-try,-processing,-classfile,-path,-options -Werror --release 17 -d "$1" -cp "$2/*" {} + >&2
}

# Downloads Apache Kafka's jars to the folder that all suites share, and sets $kafka to it.
kafka_jars() {
    kafka=${KAFKA_LIB:-$HOME/.cache/oncelog-peers/kafka-4.3.1}
    if [ -e "$kafka/.complete" ]; then
        install_jdk
    else
        jars "$kafka" "$jvm/../../clients/kafka-tools/pom.xml"
    fi
}
