# Functions that install the dependencies of the observe and runbooks suites. Source this from the repository root.
# shellcheck shell=bash

cache=${ONCELOG_OBSERVE_CACHE:-$HOME/.cache/oncelog-observe}
python=$cache/venv/bin/python
here=conformance/observe

# shellcheck source=../lib/install.sh
. conformance/lib/install.sh

# Creates the virtual environment of `python`, unless it matches requirements.txt.
venv() {
    mkdir -p "$cache"
    if ! cmp -s "$here/requirements.txt" "$cache/venv/requirements.txt"; then
        python3 -c 'import ensurepip' 2>/dev/null || packages python3-venv
        python3 -m venv --clear "$cache/venv"
        "$python" -m pip install --quiet --disable-pip-version-check -r "$here/requirements.txt"
        cp "$here/requirements.txt" "$cache/venv/"
    fi
}

# modules NAME: copies conformance/observe/NAME to the cache and installs its npm modules unless they are current.
modules() {
    local folder=$cache/$1
    mkdir -p "$folder"
    if ! cmp -s "$here/$1/package-lock.json" "$folder/package-lock.json" || [ ! -d "$folder/node_modules" ]; then
        cp "$here/$1/package.json" "$here/$1/package-lock.json" "$folder/"
        (cd "$folder" && npm ci --silent --no-audit --no-fund)
    fi
    local file
    for file in "$here/$1"/*; do
        # A changed source file invalidates the generated schemas.
        if ! cmp -s "$file" "$folder/${file##*/}"; then
            rm -f "$folder/schemas.json"
            cp "$file" "$folder/"
        fi
    done
}

# broker PROFILE: sets `program` to ONCELOG_BIN, or else builds the debug or release broker.
broker() {
    program=${ONCELOG_BIN:-}
    [ -z "$program" ] || return 0
    if [ "$1" = debug ]; then
        cargo build --quiet --locked --workspace --bin oncelog
    else
        cargo build --quiet --locked --release --bin oncelog
    fi
    program=${CARGO_TARGET_DIR:-target}/$1/oncelog
}
