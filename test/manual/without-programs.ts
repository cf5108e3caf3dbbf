// Hides programs in a mount namespace, as on a machine that lacks them. Needs root.

import { execFileSync } from 'node:child_process'
import { chmodSync, readdirSync } from 'node:fs'
import { machine } from 'node:os'
import { join } from 'node:path'
import type { Context } from '../harness.ts'

export const compilers = /^(.*-)?(cc|gcc|clang|c89|c99|[cg]\+\+)(-\d+)?$/
/** On Debian, `cc` is a link to a program with such a name for the machine's own architecture. */
export const crossCompilers = new RegExp(`^(?!${machine()}-).*-linux-gnu-gcc`)

/** Returns a command prefix under which /usr/bin lacks the programs that match. */
export function withoutPrograms(ctx: Context, hidden: RegExp): string[] {
  const layer = ctx.tmp()
  chmodSync(layer, 0o755)
  // An overlay omits the files for which a higher layer has this device.
  for (const name of readdirSync('/usr/bin').filter((one) => hidden.test(one)))
    execFileSync('mknod', [join(layer, name), 'c', '0', '0'])
  const script = 'mount -t overlay -o "lowerdir=$0:/usr/bin" overlay /usr/bin && exec "$@"'
  return ['unshare', '--mount', 'sh', '-c', script, layer]
}
