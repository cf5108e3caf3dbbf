// Looks up which names of one kind exist, in the site's records, the name service or the scheduler.

import { unreachable } from '../../../protocol/base/assert.ts'
import type { Config } from '../../config/config.ts'
import type { NameKind } from '../../config/names/references.ts'
import { listAccounts, listQueues } from '../../config/names/scheduler-names.ts'
import { userUidMin } from '../../host/accounts/local-account.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { clock } from '../../system/clock.ts'

/** The names in the database of a running site. */
export interface KnownNames {
  readonly sites?: readonly string[] | undefined
  readonly projects?: readonly string[] | undefined
  readonly users?: readonly string[] | undefined
  /** Do not enumerate the name service for suggestions. */
  readonly isBrief?: boolean
}

const timeoutMs = 5_000
const outputBytesMax = 64 * 1024 * 1024
const notFoundCode = 2

/**
 * Returns those of `names` that exist, and other names to suggest.
 *
 * @throws if the source does not respond
 */
export async function existingNames(
  kind: NameKind,
  names: readonly string[],
  { config, known }: { readonly config: Config; readonly known: KnownNames },
): Promise<readonly string[]> {
  switch (kind) {
    case 'site':
      if (known.sites || names.every((name) => name === config.site.name)) {
        return [config.site.name, ...(known.sites ?? [])]
      }
      throw new Error("only the site's running daemon knows the members")
    case 'user': {
      const users = new Set(known.users)
      const others = names.filter((name) => !users.has(name))
      return [...users, ...(await fromNameService('passwd', others, known))]
    }
    case 'job account':
      return await fromNameService('passwd', names, known)
    case 'group':
      return await fromNameService('group', names, known)
    case 'project':
      return [...(config.people?.projects.keys() ?? []), ...(known.projects ?? [])]
    case 'partition':
    case 'queue':
      return await listQueues(config.scheduler, clock.deadline(timeoutMs))
    case 'scheduler account':
      return await listAccounts(config.scheduler, clock.deadline(timeoutMs))
    default:
      return unreachable(kind)
  }
}

async function fromNameService(
  database: 'passwd' | 'group',
  names: readonly string[],
  { isBrief }: KnownNames,
): Promise<string[]> {
  if (names.length === 0) return []
  const entries = async (keys: readonly string[]): Promise<string[][]> => {
    const argv = ['getent', database, '--', ...keys]
    const { code, stdout } = await run(argv, { timeoutMs, outputBytesMax })
    if (code !== 0 && code !== notFoundCode) throw new Error(`getent exited with ${code}`)
    return stdout.split('\n').flatMap((line) => (line === '' ? [] : [line.split(':')]))
  }
  const found = await entries(names)
  // A directory service may list only some of its entries, so the list only provides suggestions.
  const listed = isBrief || found.length === names.length ? [] : await entries([]).catch(() => [])
  // System accounts have short names that resemble those of users: adm, bin, man.
  const regular = listed.filter(([, , id]) => id === '0' || Number(id) >= userUidMin)
  return [...found, ...regular].flatMap(([name = '']) =>
    // [NAME-2] A login with a domain also has a short name.
    database === 'passwd' ? [name, name.replace(/^.*\\|@.*$/, '')] : [name],
  )
}
