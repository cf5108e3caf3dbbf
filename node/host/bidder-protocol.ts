// The lines of JSON between the node and the site's own program for prices. This is the only place
// where a decimal factor is read. What cannot be read gets a reason, which the operator sees beside
// the call.

import { clip } from '../../protocol/base/clip.ts'
import type { BidderQuestion } from '../../protocol/machine/model/effects.ts'
import type { BidderResponse } from '../../protocol/machine/model/events.ts'

const wordsBytesMax = 200
const factorPermilleMax = 1_000_000
const answerKeys = new Set(['id', 'factor', 'row', 'refuse'])

/** [BIDDER-1] Amounts are texts in microcredits. */
export function questionLine(id: number, about: BidderQuestion): string {
  return `${JSON.stringify({
    id,
    kind: about.home === '' ? 'offer' : 'call',
    home: about.home,
    tasks: about.tasks,
    cores: about.cores,
    memory_mib: about.memoryMib,
    gpus: about.gpus,
    walltime_s: about.walltimeSeconds,
    slots: about.slots,
    row: about.row,
    core_hour: String(about.coreHour),
    factor: about.factorPermille / 1_000,
    cores_free: about.coresFree,
    cores_total: about.coresTotal,
    waiting: about.waiting,
    owes: String(about.owes),
    may_owe: String(about.mayOwe),
    reputation: about.reputation,
    answer_ms: about.answerMs,
  })}\n`
}

/** Without `id` nobody knows which question it answers. */
export interface AnswerRead {
  readonly id?: number
  readonly answer: BidderResponse
}

export function readAnswer(line: string): AnswerRead {
  const said = parsed(line)
  if (typeof said !== 'object' || said === null || Array.isArray(said)) {
    return { answer: nothing(`expected {"id":…}, got ${shown(line)}`) }
  }
  const { id } = said as { readonly id?: unknown }
  if (!Number.isSafeInteger(id)) {
    return { answer: nothing(`expected the "id" of the question, got ${shown(line)}`) }
  }
  return { id: id as number, answer: answerOf(said as Readonly<Record<string, unknown>>) }
}

function answerOf(said: Readonly<Record<string, unknown>>): BidderResponse {
  const unknown = Object.keys(said).find((key) => !answerKeys.has(key))
  if (unknown !== undefined) {
    return nothing(`expected "factor", "row" or "refuse", got ${shown(JSON.stringify(unknown))}`)
  }
  const { factor, row, refuse } = said
  if (refuse !== undefined) {
    const words = typeof refuse === 'string' ? plain(refuse) : ''
    if (words !== '') return { kind: 'refuse', words: clip(words, wordsBytesMax) }
    return nothing(`expected "refuse" with a reason, got ${shown(JSON.stringify(refuse))}`)
  }
  if (row !== undefined && typeof row !== 'string') {
    return nothing(
      `expected "row" with a name of the price list, got ${shown(JSON.stringify(row))}`,
    )
  }
  const named = row === undefined ? {} : { row: clip(plain(row), 32) }
  if (factor === undefined) return { kind: 'price', ...named }
  const factorPermille = typeof factor === 'number' ? Math.round(factor * 1_000) : 0
  if (factorPermille >= 1 && factorPermille <= factorPermilleMax) {
    return { kind: 'price', factorPermille, ...named }
  }
  return nothing(
    `expected "factor" with a number from 0.001 on, got ${shown(JSON.stringify(factor))}`,
  )
}

function parsed(line: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    return undefined
  }
}

function nothing(why: string): BidderResponse {
  return { kind: 'nothing', why }
}

function shown(text: string): string {
  return clip(plain(text), 80)
}

/** Words go to other sites and to terminals. */
function plain(text: string): string {
  return text.replace(/[\u0000-\u001f\u007f-\u009f]+/g, ' ').trim()
}
