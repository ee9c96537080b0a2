# Functions that install a suite's dependencies. Source this file. Suites that run side by side wait for each other.
# shellcheck shell=bash

# shellcheck source=conformance/lib/locks.sh
. "$(dirname "${BASH_SOURCE[0]}")/locks.sh"

versions_file=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../.ci/versions")

# pinned TOOL: prints the version to install.
pinned() {
    sed -n "s/^$1=//p" "$versions_file" | grep . || { echo "$versions_file has no version of $1" >&2 && return 1; }
}

# conda_packages PREFIX VERSION PACKAGE...: installs conda-forge's packages, unless the prefix has this version of them.
conda_packages() {
    locked "$1" install_conda_packages "$@"
}

install_conda_packages() {
    local prefix=$1 version=${2:?a version is required} package wanted=() is_current=yes
    for package in "${@:3}"; do
        wanted+=("$package==$version")
        compgen -G "$prefix/conda-meta/$package-$version-*.json" > /dev/null || is_current=
    done
    [ -z "$is_current" ] || return 0
    if ! command -v micromamba > /dev/null; then
        echo "$3 $version is missing: put micromamba on the path, which installs it" >&2
        return 1
    fi
    # All prefixes share one cache of downloads.
    locked conda micromamba create --quiet --yes -p "$prefix" --override-channels -c conda-forge "${wanted[@]}" >&2
}

# packages PACKAGE...: installs the Debian packages that are missing.
packages() {
    locked apt install_packages "$@"
}

# program_from PROGRAM PACKAGE...: installs the packages unless the program is there.
program_from() {
    # Without the lock, it could find a program whose installation has only begun.
    locked apt command -v "$1" > /dev/null || packages "${@:2}"
}

# Debian keeps PostgreSQL's programs off the path.
install_postgres() {
    locked apt compgen -G '/usr/lib/postgresql/*/bin/initdb' > /dev/null || program_from initdb postgresql
}

install_packages() {
    local missing=() package
    for package in "$@"; do
        dpkg -s "$package" > /dev/null 2>&1 || missing+=("$package")
    done
    [ "${#missing[@]}" -gt 0 ] || return 0
    local as_root=()
    [ "$(id -u)" -eq 0 ] || as_root=(sudo -n)
    {
        "${as_root[@]}" apt-get update -qq
        # sudo drops the caller's variables. A machine that has just started may still be installing its own updates.
        "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
            apt-get install -y -qq --no-install-recommends -o DPkg::Lock::Timeout=300 "${missing[@]}"
    } >&2
}

# python_environment REQUIREMENTS: creates a virtual environment in $CACHE and sets `python` to its interpreter.
python_environment() {
    python=$CACHE/venv/bin/python
    locked "$CACHE/venv" install_python "$1" "$CACHE/venv"
}

install_python() {
    cmp -s "$1" "$2/installed" && return
    python3 -c 'import ensurepip' 2>/dev/null || packages python3-venv
    python3 -m venv --clear "$2" >&2
    "$2/bin/python" -m pip install --quiet --disable-pip-version-check --only-binary :all: -r "$1" >&2
    cp "$1" "$2/installed"
}

# node_environment FOLDER [NPM_FLAG...]: copies a Node.js program to $CACHE, installs its modules and sets `app` to the copy.
node_environment() {
    app=$CACHE/app
    locked "$app" install_node "$@"
}

install_node() {
    mkdir -p "$app"
    if ! cmp -s "$1/package-lock.json" "$app/installed"; then
        cp "$1/package.json" "$1/package-lock.json" "$app/"
        (cd "$app" && npm ci --no-audit --no-fund --loglevel=error "${@:2}") >&2
        cp "$1/package-lock.json" "$app/installed"
    fi
    copy_changed "$app" "$1"/*.js
}

# copy_changed FOLDER FILE...: leaves a file alone if it is current, because another suite may be reading it.
copy_changed() {
    local file
    for file in "${@:2}"; do
        cmp -s "$file" "$1/${file##*/}" || cp "$file" "$1/"
    done
}

# go_program FOLDER PROGRAM: builds a Go module. Go leaves the file PROGRAM alone if it is current.
go_program() {
    (cd "$1" && locked "$2" go build -mod=readonly -o "$2" . >&2)
}
