// What somebody does for the whole site, in the words of the command line: each is written down
// with its time and who did it.

import { clip } from '../../protocol/base/clip.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { formatCredits, formatDuration } from '../../protocol/base/units.ts'
import type { ActsPage } from '../http/api/console.ts'
import type { Loop } from '../loop/loop.ts'
import { sorted } from '../loop/tables.ts'
import { searchEntries } from './ledger/ledger-search.ts'
import type { LocalNode } from './local-node.ts'

const whatBytesMax = 300
const entriesSearched = 100

/** What a request asked for, as its endpoint has read it. */
type Asked = Readonly<Record<string, unknown>>

const credits = (amount: unknown): string => formatCredits(amount as bigint).replace(' cr', '')
const guest = ({ site, user }: Asked): string => [user, site].filter(Boolean).join('@')
const short = (hash: unknown): string => String(hash).slice(0, 12)

/** By the route; each that speaks for the whole site and changes something is here. */
export const actWords: Readonly<Record<string, (asked: Asked) => readonly unknown[]>> = {
  'POST /v1/mail/test': ({ to }) => ['health', '--test-mail', to],
  'POST /v1/reload': () => ['reload'],
  'POST /v1/backup': ({ directory }) => ['backup', directory],
  'POST /v1/drain': ({ drain, reason }) =>
    drain === 1 ? ['drain', ...(reason === '' ? [] : ['--reason', reason])] : ['undrain'],
  'POST /v1/guests/end': ({ id, reason }) => ['guests', 'end', id, '--reason', reason],
  'POST /v1/guests/block': (asked) => ['guests', 'block', guest(asked), '--reason', asked.reason],
  'POST /v1/guests/unblock': (asked) => ['guests', 'unblock', guest(asked)],
  'POST /v1/federation/retire': ({ site, forgive }) =>
    ['federation', 'retire', site, ...(forgive === 1 ? ['--forgive'] : [])],
  'POST /v1/federation/reinstate': ({ site }) => ['federation', 'retire', site, '--undo'],
  'POST /v1/invites': ({ valid_seconds: seconds }) =>
    ['invite', '--valid', formatDuration(seconds as number)],
  'POST /v1/people/bind': ({ user, key }) => ['people', 'bind', user, String(key).slice(0, 40)],
  'POST /v1/people/forget': ({ user, cancel }) =>
    ['people', 'forget', ...cancel === 1 ? ['--cancel'] : [], user],
  // The audit log must not link the name to its pseudonym.
  'POST /v1/people/erase': () => ['people', 'erase'],
  'POST /v1/credit': ({ site, limit }) => ['ledger', 'credit', site, credits(limit)],
  'POST /v1/refunds': ({ job, amount, reason }) =>
    ['refund', job, ...(amount === undefined ? [] : [credits(amount)]), '--reason', reason],
  'POST /v1/topups': ({ payer, name, amount, reason }) =>
    ['topup', credits(amount), `--${String(payer)}`, name, '--reason', reason],
  'POST /v1/ledger/snapshot': () => ['ledger', 'snapshot'],
  'POST /v1/ledger/prune': ({ below }) => ['ledger', 'prune', '--below', below],
  'POST /v1/ledger/export': ({ directory }) => ['ledger', 'export', directory],
  'POST /v1/ledger/word': ({ verb, hold, site, settle, amount, contested, reason, reference }) => [
    'ledger', String(verb).replace('_', ' '), ...[hold, settle].filter(Boolean).map(short),
    ...(site === undefined ? [] : [site]),
    ...[amount, contested].filter((one) => one !== undefined).map(credits),
    ...(reason === undefined ? [] : ['--reason', reason]),
    ...(reference === undefined ? [] : ['--reference', reference]),
  ],
  'POST /v1/federation/policy': ({ witnesses, quorum }) =>
    ['federation', 'policy', '--quorum', quorum, ...witnesses as readonly unknown[]],
  'POST /v1/federation/grants': ({ grantee, name, amount }) =>
    ['federation', 'grant', grantee, name, credits(amount)],
}

/** For a server of the local API. What an act has said on the ledger is among its last entries. */
export function actNoter(
  { loop, ...log }: Pick<LocalNode, 'loop' | 'tables' | 'store'>,
): (route: string, asked: object, who: string, answer: unknown) => void {
  return (route, asked, who, answer) => {
    // A refund of everything has its amount only in the response.
    const { amount } = { ...answer as object } as { amount?: string }
    const result = route === 'POST /v1/refunds' && { amount: BigInt(amount ?? 0) }
    const words = actWords[route]?.({ ...asked, ...result }) ?? [route]
    const { sid, sids = [] } = { ...answer as object } as { sid?: string; sids?: readonly string[] }
    const said = sid ?? sids.at(-1)
    if (said === undefined) return noteAct(loop, who, words)
    void searchEntries(log, { limit: entriesSearched }).then(
      ({ rows }) => rows.find((row) => row.sid === said)?.index, () => undefined,
    ).then((entry) => noteAct(loop, who, words, entry))
  }
}

export function noteAct(
  loop: Pick<Loop, 'push'>, who: string, words: readonly unknown[], entry?: number,
): void {
  const what = words.map((word) => quoted(String(word))).join(' ')
  loop.push({
    kind: 'acted', who, what: clip(what, whatBytesMax), ...(entry !== undefined && { entry }),
  })
}

function quoted(word: string): string {
  return /^[\p{L}\p{N}_./:@%+=,-]+$/u.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}

/** What acts are sorted by; with `-` before it the other way round. */
export const actSorts = ['when', '-when', 'who', '-who', 'what', '-what'] as const

/** The newest first, also among those that are equal in what they are sorted by. */
export function actsPage(
  tables: Loop['tables'], { skip, limit, sort = 'when' }: {
    readonly skip: number; readonly limit: number; readonly sort?: (typeof actSorts)[number]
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
