// Finds the names in a config that refer to nothing, so that their limit or rule does not apply.
//
// A site may join later, a user needs no Unix account, and getent also reports "not found" while a
// directory service is unreachable. Absence alone is therefore never an error: only a name that is
// one typo away from an existing one counts as misspelled.

import type { UnknownName } from '../../../protocol/api/health.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { isTypoOf, nearest } from '../../../protocol/base/nearest.ts'
import type { Config } from '../../config/config.ts'
import { referencesOf, type NameKind, type Reference } from '../../config/names/references.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { existingNames, type KnownNames } from './lookups.ts'

const verdicts = ['misspelled', 'missing', 'pending', 'unchecked'] as const
/** For each kind of name. */
const unknownMax = 1_000
/** The search for a more distant name is expensive. */
const distantSuggestionsMax = 20

const absences: Readonly<Record<NameKind, string>> = {
  site: 'is not a member of the federation',
  user: 'is not known at this site',
  project: 'is not defined',
  group: 'was not found',
  'job account': 'was not found',
  'scheduler account': 'does not exist',
  queue: 'does not exist',
  partition: 'does not exist',
}

/** Returns the most serious first. Never rejects. */
export async function unknownNames(
  config: Config,
  known: KnownNames = {},
  all = referencesOf(config),
): Promise<UnknownName[]> {
  const byKind = [...Map.groupBy(all, ({ kind }) => kind)]
  const found = await Promise.all(
    byKind.map(([kind, references]) =>
      existingNames(kind, [...new Set(references.map(({ name }) => name))], { config, known }).then(
        (existing) => compare(kind, references, existing),
        (error: unknown): UnknownName[] => {
          const { key, name } = references[0]!
          const why = clip(messageOf(error).split('\n')[0]!, 200)
          const text = `${key}: cannot check ${kind} names: ${why}`
          return [{ key, name, verdict: 'unchecked', text }]
        },
      ),
    ),
  )
  return found.flat().toSorted((a, b) => verdicts.indexOf(a.verdict) - verdicts.indexOf(b.verdict))
}

async function compare(
  kind: NameKind,
  references: readonly Reference[],
  existing: readonly string[],
): Promise<UnknownName[]> {
  const fold = (name: string): string =>
    kind === 'project' || kind === 'scheduler account' ? name.toLowerCase() : name
  const exists = new Set(existing.map(fold))
  const listed = new Set(references.map(({ key, name }) => `${key} ${name}`))
  const unknown = references.filter(({ name }) => !exists.has(fold(name))).slice(0, unknownMax)
  const found: UnknownName[] = []
  for (const { key, name } of unknown) {
    // A large directory must not block the event loop.
    if (existing.length > unknownMax) await clock.sleep(0)
    const isSibling = (other: string): boolean => seriesOf(other) === seriesOf(name)
    const intended = existing.find((other) => isTypoOf(name, other) && !isSibling(other))
    // Any other project name is a valid label.
    if (kind === 'project' && intended === undefined) continue
    const near =
      intended ?? (found.length < distantSuggestionsMax ? nearest(name, existing) : undefined)
    // A table or list that has both names means both. Rules may repeat a name.
    const isMisspelled =
      intended !== undefined && (key.includes('accounts') || !listed.has(`${key} ${intended}`))
    const absent = kind === 'site' || kind === 'user' ? 'pending' : 'missing'
    const hint = near === undefined || isSibling(near) ? '' : `; did you mean ${near}?`
    const text = `${key}: ${kind} ${name} ${absences[kind]}${hint}`
    found.push({ key, name, verdict: isMisspelled ? 'misspelled' : absent, text })
  }
  return found
}

/** Names such as site-a and site-b, or user9 and user10, form a series and are not typos. */
function seriesOf(name: string): string {
  return name.replaceAll(/\d+|(?<![a-z])[a-z](?![a-z])/gi, '#')
}
