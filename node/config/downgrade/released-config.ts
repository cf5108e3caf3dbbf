// Translates a config into one file with the key names of 0.3.0, and lists what that version lacks.

import { isDeepStrictEqual } from 'node:util'
import { releasedPath } from '../../../protocol/api/config-aliases.ts'
import { isTable } from '../fields.ts'
import { treeText } from '../files/merge.ts'
import { parseTree } from '../toml.ts'

type Tree = Record<string, unknown>
/** The codes are those of node/downgrade/findings.ts. */
type Difference = readonly [
  code: 'config' | 'config_limits' | 'allocations' | 'settings',
  key: string,
]

interface ReleasedConfig {
  /** Undefined if 0.3.0 reads the same settings from the existing file. */
  readonly text: string | undefined
  readonly differences: readonly Difference[]
}

/** The keys and sections that 0.3.0 lacks. */
export const newKeys: ReadonlyMap<string, Difference[0]> = new Map([
  ['accounts.cleanup', 'config_limits'],
  ['accounts.exclusive', 'settings'],
  ['accounts.history', 'settings'],
  ['accounts.in_place', 'settings'],
  ['accounts.own_sites', 'config_limits'],
  ['accounts.reassign_after', 'config_limits'],
  ['accounts.reserved', 'config_limits'],
  ['billing.number_suffix_from', 'settings'],
  ['credit.require_approval', 'config_limits'],
  ['data.export_software', 'settings'],
  ['data.no_export', 'config_limits'],
  ['guests.copies', 'settings'],
  ['guests.yield_for', 'settings'],
  ['platform', 'settings'],
  ['price.NAME.gpu_model', 'config_limits'],
  ['project.NAME.end', 'allocations'],
  ['project.NAME.start', 'allocations'],
  ['queue.NAME.urgent_after', 'settings'],
  ['scheduler.apptainer', 'settings'],
  ['scheduler.routes', 'config_limits'],
  ['sign_on.groups_claim', 'settings'],
  ['sign_on.groups_lifetime', 'settings'],
  ['site.fair_share', 'settings'],
  ['staging.share_max', 'settings'],
  ['user.NAME.end', 'allocations'],
  ['user.NAME.start', 'allocations'],
  ['users.end', 'allocations'],
  ['users.start', 'allocations'],
])

/** Limits of 0.3.0. */
const [jobsOpenMax, projectsMax, fileBytesMax] = [10_000n, 1_000, 1_000_000]

/** `merged` is the text of `loadConfig`, and `main` that of the only file that 0.3.0 would read. */
export function releasedConfig({
  merged,
  main,
}: Record<'merged' | 'main', string>): ReleasedConfig {
  const tree = parseTree(merged)
  const differences: Difference[] = []
  const text = treeText(translate(tree, [], differences))
  if (Object.keys(tree['project'] ?? {}).length > projectsMax) {
    differences.push(['config', `more than ${projectsMax} projects`])
  }
  if (Buffer.byteLength(text) > fileBytesMax) differences.push(['config', 'more than 1 MB in all'])
  return {
    text: isDeepStrictEqual(parseTree(text), parseTree(main)) ? undefined : text,
    differences,
  }
}

function translate(table: Tree, parent: readonly string[], differences: Difference[]): Tree {
  const entries = Object.entries(table).flatMap(([name, value]): [string, unknown][] => {
    const path = [...parent, name]
    const [released, code] = releasedValue(
      (path.length === 3 ? path.with(1, 'NAME') : path).join('.'),
      value,
    )
    if (code) differences.push([code, path.join('.')])
    if (released === undefined) return []
    return [
      [
        releasedPath(path).at(-1)!,
        isTable(released) ? translate(released, path, differences) : released,
      ],
    ]
  })
  return Object.fromEntries(entries)
}

function releasedValue(
  key: string,
  value: unknown,
): readonly [value: unknown, code?: Difference[0]] {
  const code = newKeys.get(key)
  const isOff = value === false || value === 0n || (Array.isArray(value) && value.length === 0)
  if (code) return isOff ? [undefined] : [undefined, code]
  switch (key.replace(/^(users|user\.NAME|project\.NAME)\./, 'PAYER.')) {
    case 'limits.jobs_open':
      return Number(value) > jobsOpenMax ? [jobsOpenMax, 'settings'] : [value]
    case 'PAYER.on_exhaustion':
      return [value === 'deprioritize' ? 'slow' : value]
    case 'PAYER.allocation':
      return /month|quarter|year/i.test(String(value)) ? [value] : [undefined, 'allocations']
    case 'PAYER.members': {
      const members = value as readonly string[]
      const named = members.filter((member) => !member.startsWith('claim:'))
      return named.length < members.length ? [named, 'allocations'] : [value]
    }
    default:
      return [value]
  }
}
