# Functions for both sides of exec-channel.ts. They exchange data by appending to files that are
# created up front, because NFS may cache a negative lookup for 30 seconds. NFS flushes writes on
# close and refreshes the file size on open, so both sides reopen the files continually.
#
# Parameter: `gn_stream_blocks`, the maximum size of a stream in blocks of 512 bytes.
# shellcheck shell=sh

filled() { true <"$1" && [ -s "$1" ]; } 2>/dev/null
# Copies data as it arrives; exits when the process has exited and all data is copied.
follow() { exec tail -c +1 -s 0.02 -f --pid="$1"; }
store() {
  ulimit -f "$gn_stream_blocks"
  exec cat >>"$1"
}
