// Fuzzes the parsers of protocol/rules: statements, jobs and their options, market messages,
// membership, evidence, private documents and ledger state.

import { fromHex, sha256Hex } from '../../protocol/base/crypto.ts'
import { decode, encode } from '../../protocol/base/encoding.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import { rangesSize } from '../../protocol/base/ranges.ts'
import { shaped, unshape } from '../../protocol/base/shape.ts'
import { draft } from '../../protocol/base/tables.ts'
import { microcredits } from '../../protocol/base/units.ts'
import { decodeMessage, encodeMessage } from '../../protocol/machine/model/messages.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import {
  formatDocument,
  openDocuments,
  readDocument,
} from '../../protocol/rules/audit/documents.ts'
import { openReplay, readLeaf } from '../../protocol/rules/audit/replay.ts'
import { readJob } from '../../protocol/rules/jobs/job.ts'
import { parseOutputPatterns } from '../../protocol/rules/jobs/output-patterns.ts'
import { compileRequirement } from '../../protocol/rules/jobs/requirements.ts'
import { readDecisionsHead, sealDecisionsHead } from '../../protocol/rules/ledger/decisions-head.ts'
import {
  readDecisions,
  replayConsents,
  replayDecisions,
} from '../../protocol/rules/ledger/decisions.ts'
import { formatDigestRecord, readDigestRecord } from '../../protocol/rules/ledger/digest.ts'
import {
  checkEvidence,
  encodeEvidence,
  evidenceContext,
  readEvidence,
} from '../../protocol/rules/ledger/evidence.ts'
import { readExportTime, sealExportTime } from '../../protocol/rules/ledger/export-time.ts'
import {
  encodeJoinRequest,
  encodeJoinResponse,
  formatJoinToken,
  parseJoinToken,
  readAddresses,
  readJoinRequest,
  readJoinResponse,
} from '../../protocol/rules/ledger/membership.ts'
import { readRuling, sealRuling } from '../../protocol/rules/ledger/ruling.ts'
import { loadLedger } from '../../protocol/rules/ledger/snapshot.ts'
import { parseStatement } from '../../protocol/rules/ledger/statement.ts'
import {
  ineligibilityOf,
  readAnnouncement,
  sealAnnouncement,
} from '../../protocol/rules/market/announce.ts'
import { readBidResponse } from '../../protocol/rules/market/bid.ts'
import {
  trancheCommitment,
  trancheDocumentShape,
  trancheTasks,
} from '../../protocol/rules/market/contract.ts'
import { considerOffer, offerAttributes, sealOffer } from '../../protocol/rules/market/offer.ts'
import { protocolNumber } from '../../protocol/rules/market/protocol-number.ts'
import { optionNames, readJobOption } from '../../protocol/scripts/options/option-table.ts'
import { sbatchOptionNames, treatSbatchOption } from '../../protocol/scripts/slurm/options.ts'
import { withRoots } from '../protocol/rules/jobs/roots-sample.ts'
import { view as ledgerOf } from '../protocol/rules/ledger/sites.ts'
import { goodCall, goodOffer } from '../protocol/rules/market/notes.ts'
import { jobWith } from '../sim/actors/users.ts'
import { genesisOf, identityOf } from '../sim/site/identity.ts'
import { rentRow, spareRow } from '../sim/site/terms.ts'
import { decisionCases } from '../vectors/ledger/decision-cases.ts'
import type { Corpus } from './corpus.ts'
import { requireThat, same } from './require-that.ts'
import { scriptTargets } from './script-targets.ts'
import type { Target } from './target.ts'
import { trees } from './tree-targets.ts'

const decisions = decisionCases()

const detailMax = 3_000_000

/**
 * Asserts that a refusal has a reason, and that its message is bounded by the size of the input.
 */
function detailed(read: Outcome<unknown, { readonly reason: string }>, input: string): void {
  if (read.ok) return
  const { reason, ...rest } = read.refusal
  requireThat(typeof reason === 'string' && reason !== '', 'a refusal has a reason')
  const detail = JSON.stringify(rest)
  requireThat(
    detail.length <= detailMax + 8 * input.length,
    `a detail of ${detail.length} characters`,
  )
}

export function rulesTargets(corpus: Corpus): Target[] {
  return [
    ...signed(corpus),
    ...market(corpus),
    ...jobs(corpus),
    ...trees,
    ...members(corpus),
    ...proofs(corpus),
  ]
}

const signed = (corpus: Corpus): Target[] => [
  {
    name: 'messages',
    cost: 3,
    seeds: () => corpus.messages,
    check(input) {
      const read = decodeMessage(input)
      detailed(read, input)
      if (!read.ok) return
      // Unknown keys are ignored, and are missing from the encoded result.
      const known = encodeMessage(read.value.message, read.value.protocol)
      const stated = input.includes('"protocol":') ? 0 : ',"protocol":1'.length
      requireThat(
        known.length <= input.length + stated,
        'the encoded message is no longer than the input',
      )
      const again = decodeMessage(known)
      same(
        again.ok ? encodeMessage(again.value.message, again.value.protocol) : again.refusal.detail,
        known,
      )
    },
  },
  {
    name: 'statements',
    cost: 3,
    seeds: () => corpus.notes,
    check(input) {
      const read = parseStatement(input)
      detailed(read, input)
      if (!read.ok) return
      const { kind, ...body } = read.value.statement
      same(`gridnode/v1/${kind}\n${encode(unshape(body))}\n`, read.value.sealed.open.text)
    },
  },
  {
    name: 'leaves of a log',
    cost: 3,
    bytes: true,
    seeds: () => corpus.notes.map((note) => Buffer.from(note).toString('latin1')),
    check(input) {
      const raw = Buffer.from(input, 'latin1')
      const read = readLeaf(raw)
      if ('note' in read) same(Buffer.from(read.note), raw)
    },
  },
  {
    name: 'leaves replayed',
    cost: 30,
    seeds: () => [corpus.leaves.join('\u0001')],
    draw(random, [all = ''], pool) {
      const leaves = all.split('\u0001')
      const at = random.int(leaves.length)
      leaves[at] = random.bernoulli(300)
        ? random.pick(leaves)
        : corpus.mutated(leaves[at]!, random, pool)
      return leaves.slice(0, at + 8).join('\u0001')
    },
    check(input) {
      const replay = openReplay(identityOf(0).site, () => true)
      for (const leaf of input.split('\u0001')) replay.leaf(Buffer.from(leaf))
      replay.head()
    },
  },
  {
    name: 'rulings',
    cost: 3,
    seeds: () => [
      sealRuling(
        {
          fed: 'ab'.repeat(32) as never,
          hold: 'cd'.repeat(32) as never,
          amount: microcredits(5n),
          at: 7,
        },
        identityOf(2).signer.statement,
      ),
      ...corpus.notes.slice(0, 20),
    ],
    check(input) {
      const read = readRuling(input)
      detailed(read, input)
      if (!read.ok) return
      const again = sealRuling(read.value.ruling, identityOf(2).signer.statement)
      same(again.slice(0, again.lastIndexOf('\n\n') + 1), read.value.sealed.open.text)
    },
  },
]

const market = (corpus: Corpus): Target[] => {
  const federation = corpus.moments[0]!.self.federation
  const of = (kind: string): string[] =>
    corpus.notes.filter((note) => note.startsWith(`gridnode/v1/${kind}\n`))
  const [one, two] = [identityOf(0), identityOf(1)]
  const expected = { federation, from: two.site, verifier: corpus.verifierOf(two.site)! }
  const origins = ['https://data.example']
  const data = { origins, datasets: ['genomes'], archs: ['x86_64'], cache_bytes: 1 }
  const needs = { abilities: ['data', 'image'], gpus: 0, licences: [], data } as const
  const dataCall = goodCall({ fed: federation, home: two.site, data_bytes: 1, needs })
  const offered = { from: origins, datasets: [{ name: 'genomes', version: '1' }], cache_bytes: 1 }
  const { for: _, ...ordinaryRow } = rentRow
  const dataOffer = goodOffer({
    fed: federation,
    site: two.site,
    at: corpus.moments[0]!.nowMs,
    data: offered,
    rentals: { cores: 4, soonest_s: 600, ahead_s: 86_400 },
    prices: { offset_minutes: 0, rows: [rentRow, spareRow, ordinaryRow] },
    machine: { arch: 'x86_64', gpu_models: ['a100', 'h100'], connectivity_out: 1 },
    software: [{ name: 'gcc', version: '12.2' }],
  })
  const protocols = [protocolNumber, protocolNumber + 1]
  const signer = two.signer.statement
  return [
    {
      name: 'offers',
      cost: 4,
      seeds: () =>
        of('offer').concat(
          protocols.map((protocol) => sealOffer({ ...dataOffer, protocol }, signer)),
        ),
      check(input) {
        const read = considerOffer(input, {
          federation,
          verifierOf: corpus.verifierOf,
          protocol: protocolNumber,
          knownSequence: () => undefined,
          nowEpochMs: corpus.moments[0]!.nowMs,
        })
        detailed(read, input)
        if (!read.ok || 'isForeign' in read.value) return
        const attributes = offerAttributes(read.value.offer)
        for (const requirement of requirements) {
          const compiled = compileRequirement(requirement)
          if (compiled.ok) compiled.value(attributes)
        }
        ineligibilityOf(jobWith({}).document, undefined, microcredits(1n), {
          offer: read.value.offer,
          own: false,
          up: true,
          mayGo: true,
          rank: 0n,
          attributes,
          taskCap: microcredits(1n),
          creditLeft: microcredits(0n),
        })
      },
    },
    {
      name: 'calls',
      cost: 4,
      seeds: () =>
        of('announce').concat(
          protocols.map((protocol) => sealAnnouncement({ ...dataCall, protocol }, signer)),
        ),
      check: (input) =>
        detailed(readAnnouncement(input, { ...expected, protocol: protocolNumber }), input),
    },
    {
      name: 'bids',
      cost: 4,
      seeds: () => [...of('bid'), ...of('refusal')],
      check: (input) => detailed(readBidResponse(input, { ...expected, from: one.site }), input),
    },
    {
      name: 'requirements',
      cost: 4,
      seeds: () => requirements,
      check(input) {
        const compiled = compileRequirement(input)
        detailed(compiled, input)
        if (!compiled.ok) return
        const { position = 0 } = compiled as { position?: number }
        requireThat(position <= input.length, 'the position is within the text')
        for (const offer of [
          goodOffer(),
          goodOffer({
            attributes: [
              { kind: 'text', name: 'software_gcc', value: '12.2' },
              { kind: 'number', name: 'cores_total', value: 3 },
            ],
          }),
        ]) {
          const met = compiled.value(offerAttributes(offer))
          if (met.ok) requireThat(typeof met.value === 'boolean', 'the result is a boolean')
          else detailed(met, input)
        }
      },
    },
  ]
}

const requirements = [
  'cores_total >= 64 && "gcc" in software',
  'software["gcc"] == "12.2"',
  'true',
  'cores_free > 0',
  'size(os) > 2 || os.startsWith("lin")',
  'rate_core_hour * 2 / 3 % 7 < -1',
  '!(arch in ["x86_64"])',
  'has(software.gcc) ? speed_permille > 1 : false',
  '((((1))))+1==2',
  '[1,2,3][0] == 1',
  `${'('.repeat(40)}true${')'.repeat(40)}`,
  '1 + 2 * 3 - 4 / 2 >= 9223372036854775807',
]

const jobs = (corpus: Corpus): Target[] => [
  {
    name: 'jobs',
    cost: 4,
    seeds: () => [
      jobWith({}).note,
      jobWith({ tasks: '1-9,12', array: 1, environment: [{ name: 'A', value: 'b' }] }).note,
      jobWith(withRoots).note,
      ...corpus.notes.slice(0, 5),
    ],
    check(input) {
      const read = readJob(input)
      detailed(read, input)
      if (!read.ok) return
      requireThat(rangesSize(read.value.tasks) >= 1, 'a task')
      compileRequirement(read.value.document.requirements)
      parseOutputPatterns(read.value.document.outputs)
    },
  },
  ...scriptTargets,
  {
    name: 'options of a job',
    cost: 1,
    seeds: () => [
      'name x',
      'cores 4',
      'memory 4GiB',
      'walltime 1h30m',
      'walltime 1:00:00',
      'array 0-15:2%4',
      'array [1,5,7-9]',
      'in a=b',
      'out results/*.csv',
      'env A=1',
      'budget 1.5',
      'policy cheapest',
      'place home',
      'sites a.example,b',
      'start-within 2d',
      'mem 4G',
      'time 2-12:00',
      'export A,B=2',
      'nodes 1-1',
      'mem-per-cpu 100K',
      'allocation physics-2026',
      'require true',
    ],
    check(input) {
      const space = input.indexOf(' ')
      const name = space < 0 ? input : input.slice(0, space)
      const value = space < 0 ? '' : input.slice(space + 1)
      const named = optionNames.filter((one) => one === name)
      for (const one of named.length > 0 ? named : optionNames) {
        const read = readJobOption(one, value)
        detailed(read, input)
        if (!read.ok) continue
        const { cores = 1, memoryMib = 1, walltimeSeconds = 1, array, budget } = read.value
        for (const count of [cores, memoryMib, walltimeSeconds]) {
          requireThat(Number.isSafeInteger(count) && count >= 1, `a count: ${count}`)
        }
        if (array) requireThat(rangesSize(array.tasks) <= 100_000, 'no more tasks than a job has')
        if (budget !== undefined) requireThat(budget >= 0n, 'no negative budget')
      }
      const names = ['mem', 'time', 'array', 'export']
      for (const one of sbatchOptionNames.includes(name) ? [name] : names) {
        treatSbatchOption(one, value)
      }
    },
  },
  {
    name: 'documents of tranches',
    cost: 1,
    seeds: () => [encode({ salt: '00'.repeat(16), tasks: '1-9,12' })],
    check(input) {
      const value = decode(input, { bytesMax: 100_000 })
      const document = value.ok ? shaped(trancheDocumentShape, value.value) : value
      if (!document.ok) return
      const committed = { doc: trancheCommitment(document.value), tasks: 10 }
      const tasks = trancheTasks(document.value, committed)
      if (tasks)
        requireThat(rangesSize(tasks) === 10, 'the number of tasks matches the number paid for')
    },
  },
]

const members = (corpus: Corpus): Target[] => [
  {
    name: 'join tokens',
    cost: 1,
    seeds: () => [
      formatJoinToken({
        federation: 'ab'.repeat(32) as never,
        name: 'nåme',
        sponsor: identityOf(0).site,
        key: 'cd'.repeat(32),
        addresses: ['/ip4/192.0.2.7/tcp/7700'],
        secret: '5e'.repeat(16),
        expires: 9,
      }),
    ],
    draw(random, [token = ''], pool) {
      const prefix = token.slice(0, token.indexOf('.') + 1)
      const text = Buffer.from(token.slice(prefix.length), 'base64url').toString('utf8')
      if (random.bernoulli(300)) return corpus.mutated(token, random, pool)
      const changed = corpus.mutated(text, random, pool)
      const raw = Buffer.from(changed, random.bernoulli(500) ? 'utf8' : 'latin1')
      if (raw.length > 0 && random.bernoulli(400)) raw[random.int(raw.length)] = random.int(256)
      const mark = random.bernoulli(100) ? [0xef, 0xbb, 0xbf] : []
      return prefix + Buffer.concat([Buffer.from(mark), raw]).toString('base64url')
    },
    check(input) {
      const read = parseJoinToken(input)
      detailed(read, input)
      if (read.ok) same(formatJoinToken(read.value), input)
    },
  },
  {
    name: 'decisions',
    cost: 10,
    seeds: () => [...decisions.accepted, ...decisions.rejected].map(([, , text]) => text),
    check(input) {
      const read = readDecisions(input)
      detailed(read, input)
      if (!read.ok) return
      const ledger = ledgerOf(decisions.site)
      replayDecisions(ledger, read.value)
      replayConsents(ledger, read.value)
    },
  },
  {
    name: 'heads of decisions',
    cost: 10,
    seeds: () => [sealDecisionsHead([], 7, { name: 'log', key: decisions.site.log })],
    check(input) {
      const head = readDecisionsHead(input, {
        name: 'log',
        publicKey: decisions.site.log.publicKey,
      })
      if (head) same(`${head.entries} ${head.count}`, '7 0')
    },
  },
  {
    name: 'times of exports',
    cost: 10,
    seeds: () => [
      sealExportTime(
        { entries: 7, root: sha256Hex('root'), at: 9, confirmed: ['*'] },
        { name: 'log', key: decisions.site.log },
      ),
    ],
    check(input) {
      const time = readExportTime(input, { name: 'log', publicKey: decisions.site.log.publicKey })
      if (time) same(`${time.entries} ${time.at} ${time.confirmed.join()}`, '7 9 *')
    },
  },
  {
    name: 'join requests and responses',
    cost: 3,
    seeds: () => [
      encodeJoinRequest({
        secret: '5e'.repeat(16),
        addresses: ['/dns4/a.example/tcp/1'],
        genesis: genesisOf(identityOf(3), 'ab'.repeat(32) as never, 1),
      }),
      encodeJoinResponse({
        federation: corpus.notes[0]!,
        members: [
          { genesis: corpus.notes[1]!, policy: '', addresses: [], renewals: [corpus.notes[2]!] },
        ],
      }),
    ],
    check(input) {
      const request = readJoinRequest(input)
      detailed(request, input)
      if (request.ok) same(encodeJoinRequest(request.value), input)
      const answer = readJoinResponse(input)
      detailed(answer, input)
      if (answer.ok) same(encodeJoinResponse(answer.value), input)
      readAddresses([input])
    },
  },
]

const proofs = (corpus: Corpus): Target[] => [
  {
    name: 'evidence of misbehavior',
    cost: 12,
    seeds: () => corpus.evidence,
    check(input) {
      const read = readEvidence(input)
      detailed(read, input)
      if (read.ok) same(encodeEvidence(read.value), input)
      const { tables } = corpus.moments.at(-1)!
      const checked = checkEvidence(input, evidenceContext(draft<CoreTables>(tables)))
      detailed(checked, input)
      if (!checked.ok) return
      const signers = corpus.signers(input)
      requireThat(
        signers.has(checked.value.accused),
        'the accused site has signed a part of the evidence',
      )
    },
  },
  {
    name: 'private documents',
    cost: 4,
    seeds: () => [
      formatDocument({ kind: 'job', note: jobWith({}).note }),
      formatDocument({ kind: 'bid', note: 'x' }),
      formatDocument({ kind: 'tranche', salt: '00'.repeat(16), tasks: '1-9' }),
      encode({ kind: 'meter', salt: '00'.repeat(16), reports: corpus.reports }),
      formatDocument({
        kind: 'digest',
        day: 1,
        count: 1,
        index: 0,
        proof: [],
        root: 'ab'.repeat(32) as never,
        record: digestRecord,
      }),
    ],
    check(input) {
      const read = readDocument(input)
      detailed(read, input)
      if (!read.ok) return
      const documents = openDocuments([read.value])
      for (const { statement } of corpus.statements) {
        documents.open(statement, undefined)
        read.value.mismatch(statement, { tasks: 1, core_s: 1, gib_s: 1 })
      }
    },
  },
  {
    name: 'records of a digest',
    cost: 1,
    seeds: () => [formatDigestRecord(digestRecord)],
    check(input) {
      const read = readDigestRecord(input)
      detailed(read, input)
      if (read.ok) same(formatDigestRecord(read.value), input)
    },
  },
  {
    name: 'accounting records',
    cost: 20,
    seeds: () => corpus.books,
    check(input) {
      const read = loadLedger(input)
      detailed(read, input)
      if (read.ok) requireThat(fromHex(read.value.state)?.length === 32, 'a state')
    },
  },
]

const digestRecord = {
  job: 'ab'.repeat(6) as never,
  user: 'ada',
  task: 0,
  cores: 1,
  core_s: 2,
  gib_s: 3,
  started_ms: 4,
  ended_ms: 5,
  how: 'exited',
  exit_code: 0,
  salt: '00'.repeat(16),
}
