// What somebody does for the whole site, in the words of the command line: each is written down
// with its time and who did it.

import { clip } from '../../protocol/base/clip.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { formatCredits } from '../../protocol/base/units.ts'
import type { ActsPage } from '../http/api/console.ts'
import type { Loop } from '../loop/loop.ts'
import { sorted } from '../loop/tables.ts'
import type { Store } from '../store/level.ts'
import { searchEntries } from './ledger/ledger-search.ts'

const whatBytesMax = 300
const entriesSearched = 100

/** Formats an amount as a command-line argument. */
export function creditsArg(amount: bigint): string {
  return formatCredits(amount).replace(' cr', '')
}

/**
 * Returns the `logAction` of a server. If the action issued a statement, the record links to its
 * ledger entry, which is one of the most recent.
 */
export function actNoter({
  loop,
  ...log
}: {
  readonly loop: Loop
  readonly tables: Loop['tables']
  readonly store: Store
}): (who: string, words: readonly unknown[], answer: unknown) => void {
  return (who, words, answer) => {
    const { sid, sids = [] } = { ...(answer as object) } as {
      sid?: string
      sids?: readonly string[]
    }
    const said = sid ?? sids.at(-1)
    if (said === undefined) return noteAct(loop, who, words)
    void searchEntries(log, { limit: entriesSearched })
      .then(
        ({ rows }) => rows.find((row) => row.sid === said)?.index,
        () => undefined,
      )
      .then((entry) => noteAct(loop, who, words, entry))
  }
}

export function noteAct(
  loop: Pick<Loop, 'push'>,
  who: string,
  words: readonly unknown[],
  entry?: number,
): void {
  const what = words.map((word) => quoted(String(word))).join(' ')
  loop.push({
    kind: 'acted',
    who,
    what: clip(what, whatBytesMax),
    ...(entry !== undefined && { entry }),
  })
}

function quoted(word: string): string {
  return /^[\p{L}\p{N}_./:@%+=,-]+$/u.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}

/** What acts are sorted by; with `-` before it the other way round. */
export const actSorts = ['when', '-when', 'who', '-who', 'what', '-what'] as const

/** The newest first, also among those that are equal in what they are sorted by. */
export function actsPage(
  tables: Loop['tables'],
  {
    skip,
    limit,
    sort = 'when',
  }: {
    readonly skip: number
    readonly limit: number
    readonly sort?: (typeof actSorts)[number]
  },
): ActsPage {
  const all = sorted(tables, 'acts').map(([, act]) => act)
  if (sort !== '-when') all.reverse()
  const [field, sign] = sort.startsWith('-') ? [sort.slice(1), -1] : [sort, 1]
  if (field === 'who' || field === 'what') {
    all.sort((a, b) => sign * compareBytes(a[field], b[field]))
  }
  const rows = all.slice(skip, skip + limit)
  return { rows, more: all.length > skip + rows.length }
}
