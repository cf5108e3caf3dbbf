// Defines motions, which state the federation's complete policy, and the signed votes on them.
// Neither is part of a log, so releases that do not know them can still replay every log.

import { fromHex, sha256Hex } from '../../base/crypto.ts'
import { parseSealed, seal, sealedText, verifySealed } from '../../base/envelope.ts'
import type { Hash, SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { Signer } from '../../base/note.ts'
import {
  hash,
  hex,
  integer,
  list,
  oneOf,
  record,
  shaped,
  siteName,
  text,
  unshape,
  type Shape,
  type Shaped,
} from '../../base/shape.ts'
import { statementSignerName, witnessesMax, type SiteKeys } from './statement.ts'

export const governorsMax = 15
const motionBytesMax = 256 * 1024
const voteBytesMax = 512
export const ballotNotesMax = 3 * governorsMax

const tally = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

export const motionShape = record({
  fed: hash(),
  /** 0 under the governors that descend from the founder. Each recovery starts a higher term. */
  term: tally,
  /** The id of the preceding decision; '' for the first of a term. */
  after: text({ bytesMax: 64, pattern: /^([0-9a-f]{64})?$/ }),
  version: integer({ min: 1, max: 2 ** 40 }),
  /** `key` is the oldest statement key with which the governor may vote. */
  governors: list(record({ site: siteName(), key: hex({ bytes: 32 }) }), { max: governorsMax }),
  threshold: integer({ min: 1, max: governorsMax }),
  witnesses: list(siteName(), { max: witnessesMax }),
  quorum: integer({ min: 0, max: witnessesMax }),
  authorities: list(siteName(), { max: witnessesMax }),
  /** Former authorities, each with the position of its last valid grant. */
  former: list(record({ site: siteName(), e: tally, n: tally }), { max: limits.sitesMax }),
  /** Expelled sites, each with the sites that it admitted and that stay in good standing. */
  expelled: list(record({ site: siteName(), kept: list(siteName(), { max: limits.sitesMax }) }), {
    max: limits.sitesMax,
  }),
})
export type Motion = Shaped<typeof motionShape>

/** A motion with signed votes and consents. A decision is a ballot whose votes adopt the motion. */
export const ballotShape = record({
  motion: motionShape,
  votes: list(text({ bytesMax: voteBytesMax }), { max: ballotNotesMax }),
})
export type Ballot = Shaped<typeof ballotShape>

const voteShape = record({
  motion: hash(),
  site: siteName(),
  round: tally,
  step: oneOf('support', 'commit'),
})
/** A step of the agreement, which a daemon also takes without its administrator [GOVERN-6]. */
export type Vote = Shaped<typeof voteShape> & { readonly note: string }

const consentShape = record({ motion: hash(), site: siteName() })
/** [GOVERN-10] An administrator's vote. A daemon never signs one by itself. */
export type Consent = Shaped<typeof consentShape> & { readonly note: string }

export function motionText(motion: Motion): string {
  return sealedText('motion', unshape(motion))
}

export function motionId(motion: Motion): Hash {
  return sha256Hex(motionText(motion))
}

/** The prefix of a motion's id that is shown to operators. */
export function shortId(id: string): string {
  return id.slice(0, 16)
}

export function isRecovery({ term, after }: Motion): boolean {
  return term > 0 && after === ''
}

export function governorsOf({ governors }: Pick<Motion, 'governors'>): SiteName[] {
  return governors.map(({ site }) => site)
}

/** Returns the smallest valid quorum of this many witnesses. */
export function leastQuorum(witnesses: number): number {
  return witnesses === 0 ? 0 : Math.floor((2 * witnesses) / 3) + 1
}

/** Returns the smallest valid threshold of this many governors. */
export function leastThreshold(governors: number): number {
  return Math.floor(governors / 2) + 1
}

/** [GOVERN-1] Returns why no site may adopt the motion. */
export function whyInvalid(motion: Motion): string | undefined {
  const read = shaped(motionShape, unshape(motion))
  if (!read.ok) return read.refusal.detail
  const { threshold, witnesses, quorum, authorities } = motion
  const governors = governorsOf(motion)
  const roles = [governors, witnesses, authorities]
  if (roles.some((sites) => new Set(sites).size < sites.length)) return 'a site is listed twice'
  if (governors.length === 0) return 'the policy needs a governor'
  if (threshold < leastThreshold(governors.length) || threshold > governors.length) {
    return `the threshold must be a majority of the ${governors.length} governors, got ${threshold}`
  }
  if (quorum < leastQuorum(witnesses.length) || quorum > witnesses.length) {
    return `invalid quorum: ${quorum} of ${witnesses.length} witnesses`
  }
  const named = new Set(roles.flat())
  const expelled = motion.expelled.find(({ site }) => named.has(site))
  if (expelled) return `${expelled.site} is expelled`
  return motionText(motion).length > motionBytesMax ? 'the motion is too large' : undefined
}

export function sealVote(fields: Omit<Vote, 'note'>, signer: Signer): Vote {
  return { ...fields, note: seal('vote', unshape(fields), signer).note }
}

export function sealConsent(fields: Omit<Consent, 'note'>, signer: Signer): Consent {
  return { ...fields, note: seal('consent', unshape(fields), signer).note }
}

/** Returns the keys with which a site may sign. */
export type VotingKeys = (
  site: SiteName,
) => readonly { readonly epoch: number; readonly keys: SiteKeys }[]

export function readVote(note: string, erasOf: VotingKeys): Vote | undefined {
  return readSigned(note, { kind: 'vote', shape: voteShape }, erasOf)
}

export function readConsent(note: string, erasOf: VotingKeys): Consent | undefined {
  return readSigned(note, { kind: 'consent', shape: consentShape }, erasOf)
}

/** Parses a note, and verifies it with one of the keys of the site that it names. */
function readSigned<T extends { readonly site: SiteName }>(
  note: string,
  { kind, shape }: { readonly kind: string; readonly shape: Shape<T> },
  erasOf: VotingKeys,
): (T & { readonly note: string }) | undefined {
  const sealed = parseSealed(note, { bytesMax: voteBytesMax })
  if (!sealed.ok || sealed.value.kind !== kind) return undefined
  const vote = shaped(shape, sealed.value.body)
  if (!vote.ok) return undefined
  const isSigned = erasOf(vote.value.site).some(({ epoch, keys }) =>
    verifySealed(sealed.value, {
      name: statementSignerName(vote.value.site, epoch),
      publicKey: fromHex(keys.statement) ?? new Uint8Array(),
    }),
  )
  return isSigned ? { ...vote.value, note } : undefined
}
