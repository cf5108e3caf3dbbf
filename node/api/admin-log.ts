// The admin log: records each site-wide admin action as a command line, with its time and user.

import { adminCommand } from '../../protocol/api/admin-command.ts'
import type { ActsPage } from '../../protocol/api/console.ts'
import { clip } from '../../protocol/base/clip.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { quotedWord } from '../../protocol/base/shell-word.ts'
import type { AdminAction } from '../../protocol/machine/model/user-records.ts'
import { callerName, viewerOf, type Caller } from '../http/caller.ts'
import type { Loop } from '../loop/loop.ts'
import { sorted } from '../loop/tables.ts'
import type { Store } from '../store/level.ts'
import { searchEntries } from './ledger/ledger-search.ts'

const whatBytesMax = 300
const entriesSearched = 100

/**
 * Returns the `logAction` of a server. If the action issued a statement, the record links to its
 * ledger entry, which is one of the most recent.
 */
export function adminLogger({
  loop,
  health,
  ...log
}: {
  readonly loop: Loop
  readonly health: { invalidate(): void }
  readonly tables: Loop['tables']
  readonly store: Store
}): (caller: Caller, args: readonly unknown[], response: unknown) => void {
  return (caller, args, response) => {
    // An idempotent request that has changed nothing has no command.
    if (args.length === 0) return
    health.invalidate()
    const who = callerName(caller)
    if (viewerOf(caller)?.token) return logAdminAction(loop, who, args, { byToken: true })
    const { sid, sids = [] } = { ...(response as object) } as {
      sid?: string
      sids?: readonly string[]
    }
    const issuedSid = sid ?? sids.at(-1)
    if (issuedSid === undefined) return logAdminAction(loop, who, args)
    void searchEntries(log, { limit: entriesSearched })
      .then(
        ({ rows }) => rows.find((row) => row.sid === issuedSid)?.index,
        () => undefined,
      )
      .then((entry) => logAdminAction(loop, who, args, entry === undefined ? {} : { entry }))
  }
}

export function logAdminAction(
  loop: Pick<Loop, 'push'>,
  who: string,
  args: readonly unknown[],
  details: Pick<AdminAction, 'entry' | 'byToken'> = {},
): void {
  const what = args.map((word) => quotedWord(String(word))).join(' ')
  loop.push({
    kind: 'acted',
    who,
    what: clip(what, whatBytesMax),
    ...details,
  })
}

/** Sort keys of the admin log. A leading `-` reverses the order. */
export const adminLogSorts = ['when', '-when', 'who', '-who', 'what', '-what'] as const

/**
 * Returns a page of the admin log. Entries are newest first by default, and also among equal sort
 * keys.
 */
export function adminLogPage(
  tables: Loop['tables'],
  {
    skip,
    limit,
    sort = 'when',
  }: {
    readonly skip: number
    readonly limit: number
    readonly sort?: (typeof adminLogSorts)[number]
  },
): ActsPage {
  const all = sorted(tables, 'acts').map(([, act]) => act)
  if (sort !== '-when') all.reverse()
  const [field, sign] = sort.startsWith('-') ? [sort.slice(1), -1] : [sort, 1]
  if (field === 'who' || field === 'what') {
    const shown = new Map(
      all.map((act) => [act, field === 'who' ? act.who : adminCommand(act.what)]),
    )
    all.sort((a, b) => sign * compareBytes(shown.get(a)!, shown.get(b)!))
  }
  const rows = all.slice(skip, skip + limit).map(({ byToken: _, ...row }) => row)
  return { rows, more: all.length > skip + rows.length }
}
