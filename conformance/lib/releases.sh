# Builds earlier releases from the git history, once. Source this file after launch.sh.
# shellcheck shell=bash

# The commit of each release, the oldest first.
# shellcheck disable=SC2034 # the suites read it
releases=(9c61245 f61b0f4 940f3371 28152cad 50d0214a f6c8fa7d 04c20755 5043a04d)

# earlier_release COMMIT: prints the path of that commit's program.
earlier_release() {
    local folder=${ONCELOG_CONFORMANCE_CACHE:-$HOME/.cache/oncelog-conformance}/upgrade
    mkdir -p "$folder" && locked "$folder" build_release "$1" "$folder/oncelog-$1" >&2 && echo "$folder/oncelog-$1"
}

# shellcheck disable=SC2154 # launch.sh sets `repository` and `target`
build_release() (
    commit=$1 program=$2
    [ ! -x "$program" ] || exit 0
    if ! git -C "$repository" cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "Commit $commit is not in this clone. Fetch the whole history, or name a build of it (see --help)."
        exit 2
    fi
    echo "building $commit, which takes a few minutes"
    scratch=$(mktemp -d) || exit
    trap 'rm -rf "$scratch"' EXIT
    # The releases optimize SQLite even in a debug build, which takes longer than it saves here.
    quickly=(--config profile.dev.debug=false --config profile.dev.package.libsqlite3-sys.opt-level=0)
    # The releases share their dependencies. With the commit's times, Cargo could take one release's build for another's.
    git -C "$repository" archive "$commit" | tar -x --touch -C "$scratch" && cd "$scratch" &&
        CARGO_INCREMENTAL=0 cargo build --quiet --locked --bin oncelog --target-dir "$target/releases" "${quickly[@]}" &&
        cp "$target/releases/debug/oncelog" "$program.new" && mv "$program.new" "$program"
)
