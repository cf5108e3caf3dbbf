// Encodes and parses the JSON lines that the daemon exchanges with the site's pricing program.
// Decimal factors are parsed only here. An invalid response yields a reason, which the operator
// sees next to the call.

import { clip } from '../../../protocol/base/clip.ts'
import type { BidderQuery } from '../../../protocol/machine/model/effects.ts'
import type { BidderResponse } from '../../../protocol/machine/model/events.ts'
import { isRecord, parseJson } from '../../system/decoding.ts'

const reasonBytesMax = 200
const factorPermilleMax = 1_000_000
const responseKeys = new Set(['id', 'factor', 'row', 'refuse'])

/** [BIDDER-1] Encodes a request. Amounts are strings, in microcredits. */
export function encodeBidderRequest(id: number, request: BidderQuery): string {
  return `${JSON.stringify({
    id,
    kind: request.home === '' ? 'offer' : 'call',
    home: request.home,
    tasks: request.tasks,
    cores: request.cores,
    memory_mib: request.memoryMib,
    gpus: request.gpus,
    walltime_s: request.walltimeSeconds,
    ...(request.startEpochMs !== undefined && { start_ms: request.startEpochMs }),
    slots: request.slots,
    row: request.row,
    core_hour: String(request.coreHour),
    factor: request.factorPermille / 1_000,
    cores_free: request.coresFree,
    cores_total: request.coresTotal,
    waiting: request.waiting,
    owes: String(request.owes),
    may_owe: String(request.mayOwe),
    reputation: request.reputation,
    answer_ms: request.answerMs,
  })}\n`
}

/** A parsed response. Without `id`, it does not identify its request. */
interface ParsedResponse {
  readonly id?: number
  readonly answer: BidderResponse
}

export function parseBidderResponse(line: string): ParsedResponse {
  const value = parseJson(line)
  if (!isRecord(value)) {
    return { answer: invalid(`expected {"id":…}, got ${excerpt(line)}`) }
  }
  const { id } = value as { readonly id?: unknown }
  if (!Number.isSafeInteger(id)) {
    return { answer: invalid(`expected the "id" of the request, got ${excerpt(line)}`) }
  }
  return { id: id as number, answer: responseOf(value as Readonly<Record<string, unknown>>) }
}

function responseOf(value: Readonly<Record<string, unknown>>): BidderResponse {
  const unknown = Object.keys(value).find((key) => !responseKeys.has(key))
  if (unknown !== undefined) {
    return invalid(`expected "factor", "row" or "refuse", got ${excerpt(JSON.stringify(unknown))}`)
  }
  const { factor, row, refuse } = value
  if (refuse !== undefined) {
    const words = typeof refuse === 'string' ? sanitize(refuse) : ''
    if (words !== '') return { kind: 'refuse', words: clip(words, reasonBytesMax) }
    return invalid(`expected "refuse" with a reason, got ${excerpt(JSON.stringify(refuse))}`)
  }
  if (row !== undefined && typeof row !== 'string') {
    return invalid(
      `expected "row" with a name from the price list, got ${excerpt(JSON.stringify(row))}`,
    )
  }
  const named = row === undefined ? {} : { row: clip(sanitize(row), 32) }
  if (factor === undefined) return { kind: 'price', ...named }
  const factorPermille = typeof factor === 'number' ? Math.round(factor * 1_000) : 0
  if (factorPermille >= 1 && factorPermille <= factorPermilleMax) {
    return { kind: 'price', factorPermille, ...named }
  }
  return invalid(
    `expected "factor" with a number from 0.001 to 1000, got ${excerpt(JSON.stringify(factor))}`,
  )
}

function invalid(why: string): BidderResponse {
  return { kind: 'nothing', why }
}

function excerpt(text: string): string {
  return clip(sanitize(text), 80)
}

/** Replaces control characters, because the text is sent to other sites and shown on terminals. */
function sanitize(text: string): string {
  return text.replace(/[\u0000-\u001f\u007f-\u009f]+/g, ' ').trim()
}
