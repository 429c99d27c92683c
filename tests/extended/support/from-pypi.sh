# Sourced by the installers: packages of PyPI. uv installs them, with a fifth of pip's CPU time.

uv_version=0.14.0

# from_pypi FOLDER PACKAGE…: installs into that environment, and creates it if there is none. Where
# that is impossible, it says SKIPPED with the reason and fails. The tests that need the packages are
# then declared skipped.
from_pypi() {
  local log
  if log=$(uv_install "$@" 2>&1); then
    printf 'installed %s\n' "${*:2}"
  else
    printf 'SKIPPED %s: %s\n' "${*:2}" "$(tail -n 1 <<<"$log")"
    return 1
  fi
}

uv_install() {
  local folder=$1 home=.cache/uv-$uv_version index
  shift
  if [ ! -x "$home/bin/uv" ]; then
    python3 -m venv "$home" && "$home/bin/pip" install --quiet --no-input "uv==$uv_version" || return
  fi
  [ -x "$folder/bin/python" ] || python3 -m venv --without-pip "$folder" || return
  # uv does not read the settings of pip.
  index=${PIP_INDEX_URL:-$("$home/bin/pip" config get global.index-url 2>/dev/null || true)}
  "$home/bin/uv" pip install --quiet --python "$folder/bin/python" ${index:+--default-index "$index"} "$@"
}
