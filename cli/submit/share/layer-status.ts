// [HOST-22] Describes the status of a data layer's entries for the recorder's layers.h.

import { lstatSync } from 'node:fs'
import { mayAccess } from '../../../node/system/access.ts'
import { attempt, isOwn } from '../local-paths.ts'

/** Each task gets the list, and its recorder has a limited table of paths. */
const entriesMax = 200_000
const flags = { isOwned: 1 << 16, hasOwnGroup: 1 << 17, deniesExecution: 1 << 18 }

/** Returns the change time, the octal mode with its flags, and the modification time of each path. */
export function layerStatuses(paths: readonly string[]): (readonly [string, string])[] {
  const groups = new Set(process.getgroups?.())
  return paths.slice(0, entriesMax).flatMap((path) => {
    const status = attempt(() => lstatSync(path, { bigint: true }))
    if (!status) return []
    let mode = Number(status.mode)
    // A host lets every account execute what anyone may.
    if (status.isFile() && mode & 0o111 && !mayAccess(path, 'execute'))
      mode |= flags.deniesExecution
    if (isOwn(status)) mode |= flags.isOwned
    if (groups.has(Number(status.gid))) mode |= flags.hasOwnGroup
    const modifiedNs = status.mtimeNs > 0n ? status.mtimeNs : 0n
    return [[path, `${status.ctimeNs} ${mode.toString(8)} ${modifiedNs}`] as const]
  })
}
