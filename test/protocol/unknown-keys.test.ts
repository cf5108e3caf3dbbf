// Tests forward compatibility: an unknown key in any record of a message or an offer is ignored.
// The records come from the codecs' tables, so that a new record is covered automatically.

import { encode, type Value } from '../../protocol/base/encoding.ts'
import { seal } from '../../protocol/base/envelope.ts'
import {
  unshape,
  type ListShape,
  type RecordShape,
  type Shape,
  type UnionShape,
} from '../../protocol/base/shape.ts'
import { microcredits } from '../../protocol/base/units.ts'
import { decodeMessage, messageShape } from '../../protocol/machine/model/messages.ts'
import { encodeFrame, parseFrame } from '../../protocol/rules/jobs/session-frames.ts'
import { considerOffer, offerShape } from '../../protocol/rules/market/offer.ts'
import { corpus } from '../fuzz/corpus.ts'
import { sampleFrames } from '../fuzz/session-targets.ts'
import { assert, suite } from '../harness.ts'
import { fed, goodOffer, host, nowMs, verifierFor } from './rules/market/notes.ts'

const t = suite('unknown fields sent by newer gridnode versions')

const free = microcredits(0n)
/** These are signed or hashed as a whole, so ignoring a key would change the hash. */
const whole = /^documents\.document(\.inputs)?$|^ballots\.(decided\[\]|open)\.motion\b/

t('are ignored in every record of every message', () => {
  const places = new Set(placesOf(messageShape, ''))
  const tried = new Set<string>()
  for (const sample of corpus().messages) {
    // No sample motion removes a member.
    const message = sample
      .replaceAll('"expelled":[]', '"expelled":[{"kept":[],"site":"x"}]')
      .replaceAll('"former":[]', '"former":[{"e":1,"n":1,"site":"x"}]')
    const value = JSON.parse(message) as { kind: string }
    const known = assert.accepted(decodeMessage(message))
    for (const [place, more] of withMore(value, value.kind)) {
      if (tried.has(place)) continue
      tried.add(place)
      const read = decodeMessage(encode(more))
      if (whole.test(place)) assert.refused(read, 'malformed')
      else assert.equal(read, { ok: true, value: known }, place)
    }
  }
  assert.equal(
    [...tried].toSorted(),
    [...places].toSorted(),
    'the sample messages cover every record',
  )
})

t('are ignored in every record of an offer', () => {
  const offer = goodOffer({
    attributes: [
      { kind: 'text', name: 'os', value: 'linux' },
      { kind: 'number', name: 'disks', value: 2 },
    ],
    licences: [{ name: 'solver', count: 3 }],
    software: [{ name: 'gcc', version: '12.2' }],
    platform: { libc: '2.28' },
    units: [{ cores: 2, nodes: [{ cores: 4, memory_mib: 512 }] }],
    largest: [{ cores: 4, memory_mib: 512, walltime_seconds: 600 }],
    guests: { from_ms: nowMs },
    rentals: { cores: 4, soonest_s: 600, ahead_s: 86_400 },
    data: { from: ['public'], datasets: [{ name: 'genomes', version: '1' }], cache_bytes: 1 },
    prices: {
      offset_minutes: 0,
      offset_changes: [{ at_ms: nowMs + 1, offset_minutes: 60 }],
      rows: [
        {
          name: 'night',
          task: free,
          core_hour: free,
          gib_hour: free,
          gpu_hour: free,
          factor_permille_max: 1_000,
          whole_walltime: {},
        },
        {
          name: 'default',
          task: free,
          core_hour: free,
          gib_hour: free,
          gpu_hour: free,
          factor_permille_max: 1_000,
        },
      ],
    },
  })
  const context = {
    federation: fed,
    verifierOf: () => verifierFor(host),
    protocol: offer.protocol,
    knownSequence: () => undefined,
    nowEpochMs: nowMs,
  }
  const tried = new Set<string>()
  for (const [place, more] of withMore(unshape(offer), 'offer')) {
    tried.add(place)
    const { note } = seal('offer', more, host.signer.statement)
    assert.equal(assert.accepted(considerOffer(note, context)).offer, offer, place)
  }
  assert.equal([...tried].toSorted(), [...new Set(placesOf(offerShape, 'offer'))].toSorted())
})

t('are ignored in every control frame of an interactive session', () => {
  for (const frame of sampleFrames.filter(({ kind }) => kind !== 'data')) {
    const later = { ...frame, zz_later: 1 }
    assert.equal(assert.accepted(parseFrame(encodeFrame(later))), frame)
  }
})

/** Returns the records in a codec's table, by path, such as `reports.reports[].tasks[]`. */
function placesOf(shape: Shape<unknown>, place: string): string[] {
  const { fields, item, variants } = shape as Partial<
    RecordShape<unknown> & ListShape<unknown> & UnionShape<unknown>
  >
  if (item) return placesOf(item, `${place}[]`)
  if (variants) {
    return Object.entries(variants).flatMap(([kind, one]) => placesOf(one, place || kind))
  }
  if (!fields) return []
  return [
    place,
    ...Object.entries(fields).flatMap(([key, field]) =>
      placesOf('optional' in field ? field.optional : field, `${place}.${key}`),
    ),
  ]
}

/**
 * For each record in the value, yields a copy with an extra key in that record, and the record's
 * path.
 */
function* withMore(value: unknown, place: string): Generator<[place: string, more: Value]> {
  if (typeof value !== 'object' || value === null) return
  if (Array.isArray(value)) {
    for (const [at, item] of value.entries()) {
      for (const [inner, more] of withMore(item, `${place}[]`)) yield [inner, value.with(at, more)]
    }
    return
  }
  yield [place, { ...value, zz_later: [{ a: 1 }] }]
  for (const [key, member] of Object.entries(value)) {
    for (const [inner, more] of withMore(member, `${place}.${key}`)) {
      yield [inner, { ...value, [key]: more }]
    }
  }
}
