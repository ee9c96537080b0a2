# Functions that fetch jars and compile the JVM clients. Source this file.
# shellcheck shell=bash
set -euo pipefail
jvm=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$jvm/../install.sh"

# The processes are short-lived, so the C1 compiler and the serial collector are fastest.
java=(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx256m -Dorg.slf4j.simpleLogger.defaultLogLevel=error)

install_jdk() {
    program_from javac default-jdk-headless
    program_from mvn maven
}

# jars DIR POM [-Dproperty=value…]: downloads the POM's dependencies to DIR unless they are current.
jars() {
    install_jdk
    # One lock for all folders, because Maven's own cache is shared too.
    locked maven download_jars "$@"
}

download_jars() {
    local dir=$1 pom=$2 wanted
    shift 2
    wanted="$(sha256sum < "$pom") $*"
    [ "$(cat "$dir/.complete" 2>/dev/null)" = "$wanted" ] && return
    rm -rf "$dir"
    timeout 600 mvn -q -B -f "$pom" "$@" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$dir" >&2
    echo "$wanted" > "$dir/.complete"
}

# unpack_once DIR: unpacks the archive of a Quarkus application that `jars` has put in DIR.
unpack_once() {
    locked "$1" unpack_archive "$1"
}

unpack_archive() {
    [ -d "$1/app" ] || tar -xzf "$1"/*.tar.gz -C "$1"
}

# compile CLASSES JARS SOURCE...: compiles a client together with the shared classes, unless CLASSES is current.
compile() {
    locked "$1" compile_changed "$@"
}

compile_changed() {
    local sources wanted
    mapfile -t sources < <(find "${@:3}" "$jvm/src" -name '*.java' | sort)
    wanted=$({ cat "${sources[@]}" && ls "$2" && javac -version; } | sha256sum)
    [ "$(cat "$1/.complete" 2>/dev/null)" = "$wanted" ] && return
    rm -rf "$1"
    mkdir -p "$1"
    javac -proc:none -Xlint:all,-deprecation,-try,-processing,-classfile,-path,-options -Werror --release 17 \
        -d "$1" -cp "$2/*" "${sources[@]}" >&2
    echo "$wanted" > "$1/.complete"
}

# Downloads the jars of Apache Kafka $KAFKA_VERSION to the folder that all suites share, and sets $kafka to it.
kafka_jars() {
    local version=${KAFKA_VERSION:-4.3.1}
    kafka=${KAFKA_LIB:-$HOME/.cache/oncelog-peers/kafka-$version}
    if [ -e "$kafka/.complete" ]; then
        install_jdk
    else
        jars "$kafka" "$jvm/../../clients/kafka-tools/pom.xml" -Dkafka.version="$version"
    fi
}
