// [HOST-3] Lets a launcher that fails before the recorder has started report a full disk.

/** A shell line. `own` expands to the task's `.gridnode`. A rename needs no space. */
export function exhaustionTrap(own: string): string {
  return `trap '[ $? != 125 ] || [ ! -f "${own}/record" ] ||
  { head -c 65536 /dev/zero >"${own}/lookups-probe"; } 2>/dev/null ||
  mv "${own}/record" "${own}/lookups-exhausted"' EXIT`
}
