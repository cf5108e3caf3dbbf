// [HOST-21] Repeats a task's `chmod` of the job's own directory, as by `cp -a $TMPDIR/. .`. No tree has
// that directory, so its mode comes from the record.

import { modeFlags, numberedParts } from '../../protocol/rules/jobs/data/lookups.ts'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import { aclOf, setPermissions } from '../base/file-modes.ts'
import { isForeign } from './foreign-files.ts'
import type { Merge } from './merge-state.ts'
import { statusOf } from './result-paths.ts'

/** Reports a mode that cannot be applied. Returns the function that applies any other. */
export function planOwnDirectory({ share, uses, record, rules, notes }: Merge): () => void {
  const { root } = share
  const keep = (): void => undefined
  const changes = (uses?.paths ?? [])
    .filter((line) => uses!.has(line, 'mode'))
    .map(numberedParts)
    .flatMap(([bits, path]) => (path === root && bits & modeFlags.isSet ? bits : []))
  if (record.returnsOnlyRoots || changes.length === 0) return keep
  const mode = changes.at(-1)! & 0o777
  const setsAcl = changes.some((bits) => bits & modeFlags.replacesAcl)
  const local = (statusOf(root)?.mode ?? 0) & 0o777
  const losesAcl = setsAcl && aclOf(root, 'access').length > 0
  if (mode === local && !losesAcl) return keep
  // The directory has files that were not sent, and a host must not open those to everyone.
  const mayApply =
    mode >= 0o700 &&
    !(mode & ~local & (isInside(rules.home, root) ? 0o077 : 0o007)) &&
    !losesAcl &&
    !isForeign({ location: root })
  if (mayApply) return () => setPermissions(root, mode)
  notes.push(`the task's mode was not applied to ${root}`)
  return keep
}
