// Encodes credit notes, requests for them and the GPU terms of contracts in the references of
// `settle` statements, which sites of every version accept.
//
// Signed statements contain these texts and sites parse them on replay, so they must not change.

import { clip } from '../../base/clip.ts'
import type { JobId, Sid } from '../../base/ids.ts'
import { microcreditsMax, zeroMicrocredits, type Microcredits } from '../../base/units.ts'

/** The fields of a `settle` statement. */
interface Referenced {
  readonly amount: Microcredits
  readonly reference: string
}

/** A host's refund of an accepted charge, in a `settle` `forgive`. */
export interface CreditNote {
  readonly hold: Sid
  readonly job: JobId
  readonly amount: Microcredits
  /** The first `grantDigits` of the allocation that paid; '' for the home's credit. */
  readonly grant: string
  readonly text: string
}

/** A home's request for a credit note, in a `settle` `offer` of amount 0. */
export type CreditRequest = Pick<CreditNote, 'hold' | 'amount' | 'text'>

/** The prices that a contract's core-hour rate combines, in a `settle` `forgive` of amount 0. */
export interface GpuTerms {
  readonly contract: Sid
  /** The GPUs and the metered cores of one task. */
  readonly gpus: number
  readonly cores: number
  readonly core_hour: Microcredits
  readonly gpu_hour: Microcredits
}

export const grantDigits = 16
/** Leaves space for the suffix of `dated`. */
const referenceBytesMax = 232

const notePattern =
  /^credit note, hold ([0-9a-f]{64}), job ([0-9a-f]{12})(?:, ([1-9]\d{0,18}) microcredits of ([0-9a-f]{16}))?: (.*)$/su
const requestPattern = /^credit request, hold ([0-9a-f]{64}), ([1-9]\d{0,18}) microcredits: (.*)$/su
const refusalPattern = /^credit declined, hold ([0-9a-f]{64}): (.*)$/su
const gpuPattern =
  /^contract ([0-9a-f]{64}), ([1-9]\d{0,8}) GPUs per ([1-9]\d{0,8}) cores, (\d{1,19}) microcredits per core-hour, (\d{1,19}) per GPU-hour$/
const datePattern = / \(dated (\d{1,15})\)$/

/** The charges of an allocation are not in the pair's accounts, so its notes have the amount 0. */
export function creditNoteFields({ hold, job, amount, grant, text }: CreditNote): Referenced {
  const paid = grant === '' ? '' : `, ${amount} microcredits of ${grant.slice(0, grantDigits)}`
  const fields = remark(`credit note, hold ${hold}, job ${job}${paid}: ${text}`)
  return grant === '' ? { ...fields, amount } : fields
}

export function creditNoteOf({ amount: forgiven, reference }: Referenced): CreditNote | undefined {
  const [, hold, job, digits, grant = '', text = ''] = notePattern.exec(undated(reference)) ?? []
  const amount = digits === undefined ? forgiven : amountOf(digits)
  if (hold === undefined || !amount || (grant !== '' && forgiven !== 0n)) return undefined
  return { hold: hold as Sid, job: job as JobId, amount, grant, text }
}

export function creditRequestFields({ hold, amount, text }: CreditRequest): Referenced {
  return remark(`credit request, hold ${hold}, ${amount} microcredits: ${text}`)
}

export function creditRequestOf(offer: Referenced): CreditRequest | undefined {
  const [, hold, digits, text = ''] = partsOf(offer, requestPattern)
  const amount = amountOf(digits)
  return amount === undefined ? undefined : { hold: hold as Sid, amount, text }
}

export function creditRefusalFields({ hold, text }: Omit<CreditRequest, 'amount'>): Referenced {
  return remark(`credit declined, hold ${hold}: ${text}`)
}

export function creditRefusalOf(forgiven: Referenced): Omit<CreditRequest, 'amount'> | undefined {
  const [, hold, text = ''] = partsOf(forgiven, refusalPattern)
  return hold === undefined ? undefined : { hold: hold as Sid, text }
}

export function gpuTermsFields({
  contract,
  gpus,
  cores,
  core_hour,
  gpu_hour,
}: GpuTerms): Referenced {
  return remark(
    `contract ${contract}, ${gpus} GPUs per ${cores} cores, ${core_hour} microcredits per ` +
      `core-hour, ${gpu_hour} per GPU-hour`,
  )
}

export function gpuTermsOf(forgiven: Referenced): GpuTerms | undefined {
  const [, contract, gpus, cores, ...prices] = partsOf(forgiven, gpuPattern)
  const [core_hour, gpu_hour] = prices.map(amountOf)
  if (core_hour === undefined || gpu_hour === undefined) return undefined
  return {
    contract: contract as Sid,
    gpus: Number(gpus),
    cores: Number(cores),
    core_hour,
    gpu_hour,
  }
}

/** Adds the real time to a reference, for a sequence whose timestamps are ahead. */
export function dated(reference: string, epochMs: number): string {
  return `${reference} (dated ${epochMs})`
}

export function undated(reference: string): string {
  return reference.replace(datePattern, '')
}

/** Two offices copy the reference of one payment from their banks, which differ in case and spaces. */
export function normalizedReference(reference: string): string {
  return undated(reference).trim().replaceAll(/\s+/g, ' ').toLowerCase()
}

/** Returns the time in a reference, if it has one. */
export function dateIn(reference: string): number | undefined {
  const digits = datePattern.exec(reference)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

function remark(reference: string): Referenced {
  return { amount: zeroMicrocredits, reference: clip(reference, referenceBytesMax) }
}

function partsOf({ amount, reference }: Referenced, pattern: RegExp): readonly string[] {
  return amount === 0n ? (pattern.exec(undated(reference)) ?? []) : []
}

function amountOf(digits: string | undefined): Microcredits | undefined {
  if (digits === undefined || BigInt(digits) > microcreditsMax) return undefined
  return BigInt(digits) as Microcredits
}
