// Tests which offers the directory accepts: each refusal reason in order, and what is stored.

import { seal } from '../../../../protocol/base/envelope.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { signNote, type Signer } from '../../../../protocol/base/note.ts'
import { microcredits } from '../../../../protocol/base/units.ts'
import {
  considerOffer,
  currentPriceOf,
  offerAttributes,
  offerClockSkewMsMax,
  priceAttributes,
  sealOffer,
  type OfferContext,
  type StoredOffer,
} from '../../../../protocol/rules/market/offer.ts'
import { namedAttributes, offeredFacts } from '../../../../protocol/rules/market/offered-facts.ts'
import { smallTask, type PricedTask } from '../../../../protocol/rules/market/prices.ts'
import { protocolNumber } from '../../../../protocol/rules/market/protocol-number.ts'
import { assert, suite } from '../../../harness.ts'
import {
  detailOf,
  everySubset,
  fed,
  goodOffer,
  home,
  host,
  members,
  nowMs,
  otherFed,
  stranger,
  verifierFor,
} from './notes.ts'

const t = suite('resource offers of sites')
const signer = host.signer.statement

function context(change: Partial<OfferContext> = {}): OfferContext {
  return {
    federation: fed,
    verifierOf: (site) => (site === host.site ? verifierFor(host) : undefined),
    protocol: protocolNumber,
    knownSequence: () => undefined,
    nowEpochMs: nowMs,
    ...change,
  }
}

function stored(note: string, change: Partial<OfferContext> = {}): StoredOffer {
  const read = assert.accepted(considerOffer(note, context(change)))
  return 'isForeign' in read ? assert.fail('expected this protocol number') : read
}

t('[PROTOCOL-2] of an offer with another number, or with none, only the header is read', () => {
  const { site, sequence, at, valid_seconds, addresses } = goodOffer()
  const header = { fed, site, sequence, at, valid_seconds, addresses }
  for (const stated of [{}, { protocol: protocolNumber + 1, version: '9.0.0' }]) {
    const body = { ...header, ...stated, cores_total: 'many' }
    const read = considerOffer(seal('offer', body, signer).note, context())
    assert.equal(assert.accepted(read), { offer: { ...header, ...stated }, isForeign: true })
    const forged = seal('offer', body, home.signer.statement).note
    assert.refused(considerOffer(forged, context()), 'bad_signature')
  }
})

t(
  '[PROTOCOL-6] known attributes travel as fields, and expressions read them under their names',
  () => {
    const named = {
      arch: 'x86_64',
      open_files_max: 1_024,
      connectivity_out: 'false',
      gpu_models: 'a100,h100',
      no_guests: 'personal site',
      software_gcc: '12.2',
      os_version: 12,
      rack: 'north',
    }
    const facts = offeredFacts(new Map(Object.entries(named)))
    const { offer } = stored(sealOffer(goodOffer(facts), signer))
    assert.equal(
      [offer.machine.gpu_models, offer.software, offer.attributes.map(({ name }) => name)],
      [['a100', 'h100'], [{ name: 'gcc', version: '12.2' }], ['os_version', 'rack']],
    )
    assert.equal(namedAttributes(offer), { ...named, gridnode_version: offer.version })
    assert.equal(offerAttributes(offer)['software_gcc'], '12.2')
  },
)

t('a valid offer is stored unchanged, and its validity period starts on receipt', () => {
  const attributes = [
    { kind: 'text', name: 'os', value: 'linux' },
    { kind: 'number', name: 'gpus', value: 2 },
  ] as const
  const offer = goodOffer({ at: nowMs - 5_000, valid_seconds: 60, attributes })
  const note = sealOffer(offer, signer)
  assert.equal(assert.accepted(considerOffer(note, context())), {
    offer,
    note,
    receivedEpochMs: nowMs,
    expiresEpochMs: nowMs + 60_000,
  })
})

t('[OFFER-1] only the canonical encoding of an offer is accepted', () => {
  const good = members(goodOffer())
  const json = sealOffer(goodOffer(), signer).split('\n')[1] as string
  const noteOf = (body: string, kind = 'offer') =>
    signNote(`gridnode/v1/${kind}\n${body}\n`, signer)
  assert.accepted(considerOffer(noteOf(json), context()))
  const one = sealOffer(goodOffer(), signer)
  const twice = `${one}${one.slice(one.lastIndexOf('—'))}`
  const long = 'x'.repeat(limits.offerBytes)
  const broken = [
    '',
    'junk',
    `${one}\n`,
    one.slice(0, -1),
    twice,
    noteOf(json, 'announce'),
    noteOf(json.replace(':', ': ')),
    noteOf(json.replace('{', '{"site":"a.example",')),
    noteOf(`${json}\n${json}`),
    seal('offer', { ...good, scheduler: long }, signer).note,
    seal('offer', [good], signer).note,
  ]
  for (const note of broken) assert.refused(considerOffer(note, context()), 'malformed')
  // Fields that a later version adds are ignored.
  const later = { ...good, more: 1, abilities: ['gpus', 'telepathy'] }
  const { offer } = stored(seal('offer', later, signer).note)
  assert.equal([offer.abilities, 'more' in offer], [['gpus'], false])
  for (const name of Object.keys(good).filter((one) => one !== 'protocol')) {
    const { [name]: _, ...rest } = good
    assert.refused(considerOffer(seal('offer', rest, signer).note, context()), 'malformed')
  }
})

t('[OFFER-1] each field is checked against its bounds', () => {
  const good = members(goodOffer())
  const attribute = { kind: 'number', name: 'gpus', value: 1 }
  const cases: readonly (readonly [string, readonly unknown[], readonly unknown[]])[] = [
    ['fed', [], ['', 'FE'.repeat(32), 'fe'.repeat(31)]],
    ['site', [], ['', 'Site.example', 'a b', 7]],
    ['sequence', [1, Number.MAX_SAFE_INTEGER], [0, -1, '1']],
    ['valid_seconds', [1, 86_400], [0, 86_401]],
    ['addresses', [[], Array(16).fill('x')], [Array(17).fill('x'), ['x'.repeat(257)], 'x']],
    ['scheduler', ['', 'x'.repeat(32)], ['x'.repeat(33), 1]],
    ['cores_free', [0, Number.MAX_SAFE_INTEGER], [-1, 'many']],
    ['speed_permille', [1, 1_000_000], [0, 1_000_001]],
    ['factor_permille', [1, 1_000_000], [0, 1_000_001]],
    ['rate_task', ['0', String((1n << 63n) - 1n)], ['-1', '01', 1, String(1n << 63n)]],
    [
      'attributes',
      [Array(64).fill(attribute)],
      [
        Array(65).fill(attribute),
        [{ ...attribute, name: 'GPUs' }],
        [{ ...attribute, value: 'x' }],
        [{ ...attribute, kind: 'flag' }],
        [{ ...attribute, kind: 'text', value: 'x'.repeat(257) }],
        [{ ...attribute, name: '__proto__' }],
      ],
    ],
  ]
  for (const [name, fits, breaks] of cases) {
    const consider = (value: unknown) =>
      considerOffer(
        seal('offer', { ...good, [name]: value } as typeof good, signer).note,
        context(),
      )
    for (const value of fits) assert.ok(consider(value).ok, `${name} ${String(value)}`)
    for (const value of breaks) {
      assert.match(detailOf(consider(value), 'malformed'), name)
    }
  }
})

interface Case {
  body: Record<string, unknown>
  signer: Signer
  context: OfferContext
}

const faults: readonly (readonly [string, (of: Case) => void])[] = [
  [
    'malformed',
    (of) => {
      of.body.cores_free = -1
    },
  ],
  [
    'wrong_federation',
    (of) => {
      of.body.fed = otherFed
    },
  ],
  [
    'not_newer',
    (of) => {
      of.context = { ...of.context, knownSequence: () => goodOffer().sequence }
    },
  ],
  [
    'wrong_author',
    (of) => {
      of.context = { ...of.context, verifierOf: () => undefined }
    },
  ],
  [
    'bad_signature',
    (of) => {
      of.signer = stranger.signer.statement
    },
  ],
  [
    'expired',
    (of) => {
      of.body.at = 0
    },
  ],
]

t('an offer with several defects is rejected with the reason of the earliest failing check', () => {
  for (const subset of everySubset(faults)) {
    const of: Case = { body: members(goodOffer()), signer, context: context() }
    for (const [, spoil] of subset) spoil(of)
    const note = seal('offer', of.body as Record<string, string>, of.signer).note
    const considered = considerOffer(note, of.context)
    const got = considered.ok ? 'accepted' : considered.refusal.reason
    assert.equal(got, subset[0]?.[0], subset.map(([reason]) => reason).join(' and '))
  }
})

t(
  "[PRICE-6] a site's price comes from its price list, or from its flat rates if it has none",
  () => {
    const row = { ...flatRow, name: 'default', factor_permille_max: 2_000 }
    const prices = {
      offset_minutes: 0,
      rows: [
        { ...row, name: 'us', homes: [home.site], core_hour: microcredits(1_000_000n) },
        { ...row, name: 'wide', cores_min: 4, factor_permille_max: 3_000 },
        row,
      ],
    }
    const offer = goodOffer({ prices, factor_permille: 1_750 })
    const asks = (task: Partial<PricedTask>, of = offer): readonly [string, bigint, number] => {
      const price = currentPriceOf(of, { ...smallTask, ...task }, nowMs)
      return [price.row.name, price.rates.core_hour, price.factorPermille]
    }
    assert.equal(asks({}), ['default', 3_000_000n, 1_750])
    assert.equal(asks({ home: home.site }), ['us', 1_000_000n, 1_750])
    assert.equal(asks({ gpus: 1, cores: 2 }), ['default', 13_000_000n, 1_750])
    assert.equal(asks({ cores: 4 }), ['wide', 3_000_000n, 2_500], '12 of its 16 cores are used')
    assert.equal(asks({ gpus: 1 }, goodOffer({ factor_permille: 1_200 })), [
      'default',
      3_600_000n,
      1_200,
    ])
    assert.equal(priceAttributes(offer, { ...smallTask, home: home.site, gpus: 1 }, nowMs), {
      price_task: 0,
      price_core_hour: 1_750_000,
      price_gib_hour: 0,
      price_gpu_hour: 35_000_000,
    })
    const own = priceAttributes(offer, { ...smallTask, home: offer.site }, nowMs)
    assert.equal(own['price_core_hour'], 0, 'the home site charges nothing')
  },
)

const flatRow = {
  task: microcredits(0n),
  core_hour: microcredits(3_000_000n),
  gib_hour: microcredits(0n),
  gpu_hour: microcredits(20_000_000n),
}

t('[OFFER-2] an offer of another federation is rejected, and the federation is named', () => {
  const note = sealOffer(goodOffer({ fed: otherFed }), signer)
  assert.match(detailOf(considerOffer(note, context()), 'wrong_federation'), otherFed)
})

t('[OFFER-3] only an offer with a higher sequence number replaces the stored one', () => {
  const knownSequence = () => 7
  for (const [sequence, taken] of [
    [1, false],
    [6, false],
    [7, false],
    [8, true],
  ] as const) {
    const considered = considerOffer(
      sealOffer(goodOffer({ sequence }), signer),
      context({ knownSequence }),
    )
    if (taken) assert.accepted(considered)
    else assert.refused(considered, 'not_newer')
  }
})

t('[OFFER-3] the stored offer of one site does not affect the offers of another', () => {
  const knownSequence = (site: string) => (site === home.site ? goodOffer().sequence : undefined)
  assert.accepted(considerOffer(sealOffer(goodOffer(), signer), context({ knownSequence })))
})

t('[OFFER-4] an offer from a non-member is rejected', () => {
  const note = sealOffer(goodOffer({ site: stranger.site }), stranger.signer.statement)
  assert.match(detailOf(considerOffer(note, context()), 'wrong_author'), stranger.site)
})

t('[OFFER-5] a wrong key, a wrong signer name or altered content fails verification', () => {
  const good = sealOffer(goodOffer(), signer)
  const notes = [
    sealOffer(goodOffer(), home.signer.statement),
    sealOffer(goodOffer(), { name: signer.name, key: home.signer.statement.key }),
    sealOffer(goodOffer(), { name: home.signer.statement.name, key: signer.key }),
    good.replace('"cores_free":4', '"cores_free":5'),
    good.replace('"sequence":7', '"sequence":8'),
  ]
  for (const note of notes) assert.refused(considerOffer(note, context()), 'bad_signature')
})

t('[OFFER-6] ten minutes of clock skew are tolerated', () => {
  assert.equal(offerClockSkewMsMax, 600_000)
  const lastMs = nowMs + 600_000 + 600_000
  const note = sealOffer(goodOffer({ at: nowMs, valid_seconds: 600 }), signer)
  const last = stored(note, { nowEpochMs: lastMs })
  assert.equal(last.expiresEpochMs, lastMs + 600_000)
  assert.refused(considerOffer(note, context({ nowEpochMs: lastMs + 1 })), 'expired')
  // An offer from a site whose clock is ahead is still valid only for its validity period.
  const ahead = sealOffer(goodOffer({ at: nowMs + 10 ** 9, valid_seconds: 1 }), signer)
  assert.equal(stored(ahead).expiresEpochMs, nowMs + 1_000)
})

t("requirements can use a site's custom attributes, which cannot override built-in ones", () => {
  const attributes = offerAttributes(
    goodOffer({
      rate_task: microcredits(9n),
      attributes: [
        { kind: 'text', name: 'os', value: 'linux' },
        { kind: 'number', name: 'cores_free', value: 999 },
        { kind: 'text', name: 'site', value: 'elsewhere.example' },
      ],
    }),
  )
  assert.equal(attributes.os, 'linux')
  assert.equal(attributes.cores_free, 4)
  assert.equal(attributes.site, host.site)
  assert.equal(attributes.rate_task, 9)
})
