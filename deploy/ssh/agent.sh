#!/bin/sh
# Starts or stops a lab agent on a host whose home folder has http.token and cluster.key:
#
#   ssh HOST sh -s start [PATH_OF_PRIOMON [OPTION...]] < deploy/ssh/agent.sh
#   ssh HOST sh -s stop < deploy/ssh/agent.sh
#
# See docs/guides/testbed.md.
set -eu

TIMEOUT_SECONDS=120
host=$(uname -n)
# Several hosts may share one home folder.
log_file=agent-$host.log
pid_file=agent-$host.pid

fail() {
  echo "$host: error: $*" >&2
  exit 1
}

# After a reboot, the stored number may belong to another program.
is_running() {
  pid=$(cat "$pid_file" 2>/dev/null) || return 1
  { tr '\0' ' ' < "/proc/$pid/cmdline" || ps -ww -o args= -p "$pid"; } 2>/dev/null | grep -q ' lab agent '
}

waited=0
wait_a_second() {
  waited=$((waited + 1))
  [ $waited -le $TIMEOUT_SECONDS ] || fail "the agent did not $1 within $TIMEOUT_SECONDS s; see $log_file"
  sleep 1
}

start() {
  program=${1:-priomon}
  [ $# -eq 0 ] || shift
  command -v "$program" >/dev/null || fail "$program was not found; give its path after 'start', such as priomon/.venv/bin/priomon"
  if is_running; then
    echo "$host: already running"
    return
  fi
  : > "$log_file"
  nohup "$program" lab agent --http 0.0.0.0:7947 --bind 0.0.0.0:7946 --http-command-token-file http.token \
    --key-file cluster.key "$@" --log-level info < /dev/null >> "$log_file" 2>&1 &
  echo $! > "$pid_file"
  until grep -q 'serving HTTP' "$log_file"; do
    kill -0 $! 2>/dev/null || fail "the agent did not start; $log_file ends with: $(tail -n 3 "$log_file")"
    wait_a_second start
  done
  echo "$host: started"
}

stop() {
  if is_running; then
    kill "$pid"
    while is_running; do wait_a_second stop; done
    echo "$host: stopped"
  else
    echo "$host: not running"
  fi
  rm -f "$pid_file"
}

case ${1:-} in
  start | stop) "$@" ;;
  *) fail "expected 'start' or 'stop'" ;;
esac
