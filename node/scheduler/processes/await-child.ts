// Generates the shell code that waits for a background process in a script with traps. Pure.
//
// A trapped signal makes wait return 128 plus its number, even if the process has already exited.
// bash also does this for a signal that arrived just after the previous wait, whose trap has
// already run. A flag set by the trap therefore cannot identify an interrupted wait.

/**
 * Sets the variable `code` to the exit code of the process whose ID is in the variable `child`.
 * Once the process is gone, a further wait returns its exit code, or 127 if the shell has already
 * reported it.
 *
 * bash discards the status of a process that it reaps just as a signal interrupts wait. It still
 * lists the process as running, and a further wait would last until all other children have exited.
 * The process then counts as terminated by a signal. The code uses backquotes, because bash 5.2
 * cannot run a trap while it parses `$(...)`.
 */
export function awaitChild({ child, code }: { child: string; code: string }): string {
  return `{
  ${code}= gn_gone=0
  while [ "\${${code}:-143}" -gt 128 ] && [ "$gn_gone" -lt 3 ]; do
    kill -0 "$${child}" || [ -d "/proc/$${child}" ] || {
      gn_gone=$((gn_gone + 1))
      [ -z "$BASH_VERSION" ] ||
        for gn_job in \`jobs -pr\`; do [ "$gn_job" != "$${child}" ] || break 2; done
    }
    wait "$${child}"
    gn_status=$?
    [ "$gn_status" -ne 127 ] || [ "$gn_gone" -eq 0 ] || [ -z "$${code}" ] || break
    ${code}=$gn_status
  done
  ${code}=\${${code}:-143}
} 2>/dev/null`
}
