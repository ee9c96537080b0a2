# Functions that install the dependencies of the observe and runbooks suites. Source this after lib/launch.sh, from the
# repository root.
# shellcheck shell=bash

CACHE=${ONCELOG_OBSERVE_CACHE:-$HOME/.cache/oncelog-observe}
here=conformance/observe

# shellcheck source=../lib/install.sh
. conformance/lib/install.sh

# modules NAME: copies conformance/observe/NAME to the cache and installs its npm modules unless they are current.
modules() {
    locked "$CACHE/$1" install_modules "$1"
}

install_modules() {
    local folder=$CACHE/$1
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
