// Reads what limits and extends a job's share: `--share`, the user's variables and the site's policy.

import { isAbsolute, resolve } from 'node:path'
import type { SharePolicy } from '../../../protocol/api/quotes.ts'
import { parseBytes } from '../../../protocol/base/units.ts'
import type { Software } from '../../../protocol/rules/jobs/platform/job-platform.ts'
import { isInside, isMountPoint, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { readShare, type ShareOption } from '../../../protocol/scripts/options/share-option.ts'
import type { Context } from '../../base/command.ts'
import { isUnreachable, usageFailure } from '../../base/failure.ts'
import type { Terminal } from '../../base/terminal.ts'
import { userName } from '../../base/user-key.ts'
import { resolveLinks, statusOf, type PassedLink } from '../local-paths.ts'

/** An entry of `--share` with its real path, and the links through which it was named. */
interface ListedPath extends ShareOption {
  readonly links: readonly PassedLink[]
}

const bytesMaxDefault = 4 * 2 ** 30
const storageNames = /^(WORK|STORE|PROJECTS?|ARCHIVE|\w*SCRATCH\w*|VSC_DATA|CFS)$/

/** Returns the entries of `--share` and $GRIDNODE_SHARE. No shell has expanded those of a directive. */
export function listedPaths({ share = [] }: JobOptions, { env, cwd }: Terminal): ListedPath[] {
  return [...share, ...readShare(env['GRIDNODE_SHARE'] ?? '')].map(({ path, isReadOnly }) => {
    const expanded = path
      .replace(/^~(?=\/|$)/, '$HOME')
      .replaceAll(
        /\$(?:\{(\w+)\}|(\w+))/g,
        (word, a?: string, b?: string) => env[(a ?? b)!] ?? word,
      )
    const { real, links } = resolveLinks(resolve(cwd, expanded))
    if (!statusOf(real)) throw usageFailure(`cannot share ${expanded}: no such file or directory`)
    if (!isMountPoint(real)) throw usageFailure(`cannot share ${real}: each site has its own`)
    return { path: real, isReadOnly, links }
  })
}

/** Returns the job's directory, or the one above it that `--share` names. */
export function topOf(directory: string, listed: readonly ShareOption[]): string {
  const above = listed.filter(({ path, isReadOnly }) => !isReadOnly && isInside(directory, path))
  const [nearest] = above.toSorted((a, b) => b.path.length - a.path.length)
  const top = nearest?.path ?? directory
  if (top !== '/' && top !== '/tmp' && !systemDirectories.test(top)) return top
  throw usageFailure(`cannot send all of ${top} with the job; submit from a project directory`)
}

/** Returns the real paths in variables such as SCRATCH. */
export function storageDirectories({ env }: Terminal): ReadonlySet<string> {
  const values = Object.keys(env).flatMap((name) =>
    storageNames.test(name) ? (env[name] ?? []) : [],
  )
  return new Set(values.filter(isAbsolute).map((path) => resolveLinks(path).real))
}

export function sizeLimitsOf(
  { env }: Terminal,
  { shareBytesMax = bytesMaxDefault, namedBytesMax }: SharePolicy,
): { readonly bytesMax: number; readonly namedBytesMax?: number | undefined } {
  const limit = env['GRIDNODE_SHARE_BYTES']
  if (!limit) return { bytesMax: shareBytesMax, namedBytesMax }
  const bytesMax = parseBytes(limit)
  if (bytesMax !== undefined) return { bytesMax }
  throw usageFailure(`GRIDNODE_SHARE_BYTES: expected a size such as 20GiB, got '${limit}'`)
}

export async function sharePolicy(
  { client, terminal }: Context,
  options: JobOptions,
  software?: Required<Software>,
): Promise<SharePolicy> {
  const { sites = [], place = 'anywhere', project = '' } = options
  try {
    return await client().call('POST /v1/preflight/share', {
      body: {
        sites,
        place,
        project,
        user: userName(terminal),
        ...(software && { software }),
      },
    })
  } catch (error) {
    // `explain` needs no daemon, and a submission fails later without one.
    if (!isUnreachable(error)) throw error
    return {
      site: '' as SharePolicy['site'],
      homeAccess: 'none',
      account: '',
      isOffered: true,
      noExport: [],
      exportedSoftware: [],
    }
  }
}
