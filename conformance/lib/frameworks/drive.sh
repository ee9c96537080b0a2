# Runs the Python program of a stack that starts its own brokers. Source this file.
# shellcheck shell=bash
frameworks=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$frameworks/../jvm/build.sh"

# drive FOLDER: runs FOLDER/main.py, with the folder's own requirements if it has any.
drive() {
    local requirements=$1/requirements.txt
    [ -e "$requirements" ] || requirements=$frameworks/requirements.txt
    python_environment "$requirements"
    JVM="${java[*]}" PYTHONPATH=$frameworks/.. exec "$python" -B "$1/main.py"
}
