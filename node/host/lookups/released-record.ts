// [MISS-1] Converts a full record to that of version 0.5.0, for a job without the option `full`. Pure.
//
// Invariant: further lines only extend the result, because a home reads a running task's in pieces.

import { basename, dirname } from 'node:path'
import { lookupsVariable } from '../../../protocol/rules/jobs/carried-fields.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { incompleteLine } from './read-record.ts'

const bytesMax = 2 * 2 ** 20 - 100
const linesPerKindMax = 4_096
const appendedMax = 1_024
/** A job that probes for more names in one directory has in effect listed it. */
const probesMax = 256
const unchangedKinds = new Set(
  'incomplete home directory listed globbed imported unwritable denied traced created'.split(' '),
)

/** The owner's shell would not have searched the host's PATH, or the home of its account. */
export interface HostPaths {
  readonly path: string
  readonly home: string | undefined
}

export function releasedRecord(
  lines: readonly string[],
  job: Pick<JobDocument, 'environment'>,
  host: HostPaths,
): string[] {
  const options = job.environment.find(({ name }) => name === lookupsVariable)?.value.split(',')
  const [watched, searched] = [new Set(options), new Set(host.path.split(':'))]
  const [result, seen] = [new Set<string>(), new Set<string>()]
  const counts = new Map<string, number>()
  const count = (key: string): number => counts.set(key, (counts.get(key) ?? 0) + 1).get(key)!
  let [bytes, chosen] = [0, '']
  const note = (kind: string, path: string): void => {
    const line = `${kind} ${path}`
    if (result.has(line)) return
    if (count(kind) <= linesPerKindMax)
      result.add((bytes += line.length + 1) < bytesMax ? line : incompleteLine)
    else if (kind !== 'created') result.add(incompleteLine)
  }
  for (const line of lines) {
    const [kind, path] = [line.slice(0, line.indexOf(' ')), line.slice(line.indexOf(' ') + 1)]
    if (kind === 'directory') chosen = path
    const own = chosen && isInside(path, chosen) ? `.${path.slice(chosen.length)}` : path
    if (seen.has(line) || systemDirectories.test(own) || own.includes('/.gridnode')) continue
    seen.add(line)
    const was = (other: string): boolean => seen.has(`${other} ${path}`)
    if (kind === 'created' && was('claimed')) note('claimed', path)
    if (unchangedKinds.has(kind)) note(kind, path)
    else if (kind === 'missing' && path !== host.home && !searched.has(dirname(path))) {
      if (count(dirname(path)) > probesMax) note('listed', dirname(path))
      else note(kind, path)
    } else if (kind === 'opened') {
      if (watched.has(`/${basename(path).replaceAll(/\d+/g, '0')}`)) note('read', path)
    } else if (kind === 'appended') {
      const isPure = !['opened', 'examined', 'missing', 'written', 'deleted'].some(was)
      if (isPure && count('appends') <= appendedMax) note(kind, path)
    } else if (kind === 'written' || kind === 'deleted') {
      if (kind === 'written' && was('opened') && !was('claimed')) note('updated', path)
      if (result.has(`appended ${path}`)) note('rewritten', `/${basename(path)}`)
    }
  }
  return [...result]
}
