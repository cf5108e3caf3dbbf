// Fuzzes the parsers of node/: frames, transfers, the routes of the local API, the config, the
// output of schedulers and supervisors, and records and marks on disk.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { endpoints } from '../../node/api/endpoints/table.ts'
import { decodeAttachment, encodeAttachment } from '../../node/attachments/format.ts'
import { ConfigProblem, parseConfig, parseSources } from '../../node/config/config.ts'
import { readUsageReport, usagePrefix } from '../../node/home/usage-reports.ts'
import { parseBidderResponse } from '../../node/host/capacity/bidder-protocol.ts'
import { logHeader, openPeerLog } from '../../node/ledger/peer-log.ts'
import { withCurrentNames } from '../../node/migrations/config-keys.ts'
import { readError } from '../../node/net/exchange.ts'
import {
  frameKind,
  frameOf,
  readBody,
  readHeader,
  readText,
  textOf,
} from '../../node/net/frames.ts'
import { netBounds } from '../../node/net/limits.ts'
import type { ReadingPipe } from '../../node/net/pipe.ts'
import { creditFrame, parseCredit } from '../../node/net/transfer/striped-frames.ts'
import { parseIndexes } from '../../node/scheduler/batch/indexes.ts'
import { indexRows } from '../../node/scheduler/batch/rows.ts'
import { failureOf } from '../../node/scheduler/batch/shell.ts'
import { parseEnd, parseTimes } from '../../node/scheduler/processes/task-records.ts'
import { parseCounts, parseNodes, parseTimeLimit } from '../../node/scheduler/slurm/capacity.ts'
import {
  parseCompletions,
  parseExit,
  parseJobs,
  parseSubmitted,
  refusalOf,
} from '../../node/scheduler/slurm/output.ts'
import {
  decodeRequest,
  encodeFrameHead,
  encodeRequest,
  openFrameReader,
} from '../../node/staging/frames.ts'
import { readMark } from '../../node/store/high-water-mark.ts'
import { openRecord, sealRecord } from '../../node/store/sealed-record.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { encode } from '../../protocol/base/encoding.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { unshape } from '../../protocol/base/shape.ts'
import { sampleReport } from '../fixtures/copy-back-report.ts'
import { configWithEveryKey } from '../node/config/every-key.ts'
import type { Random } from '../sim/random.ts'
import type { Corpus } from './corpus.ts'
import { mutateBytes, mutateText } from './mutate.ts'
import { codeOf, requireThat, onlyThrows, same } from './require-that.ts'
import type { Target } from './target.ts'

export function nodeTargets(corpus: Corpus): Target[] {
  return [...frames(corpus), ...api(corpus), ...texts, ...files(corpus)]
}

/** Returns a stream that yields these bytes and then ends. */
function pipeOf(bytes: Uint8Array): ReadingPipe {
  let at = 0
  const take = (count: number): Promise<Uint8Array | undefined> => {
    requireThat(count <= 64 * 1024 * 1024, `a reader asks for ${count} bytes at once`)
    if (at === bytes.length) return Promise.resolve(undefined)
    if (at + count > bytes.length) {
      return Promise.reject(Object.assign(new Error('the stream broke'), { code: 'broken' }))
    }
    at += count
    return Promise.resolve(bytes.subarray(at - count, at))
  }
  const never = (): never => {
    throw new Error('the readers of frames only read')
  }
  return {
    closed: new AbortController().signal,
    readExactly: take,
    readSome: (most) => take(Math.min(most, 1)),
    progress: never,
    finish: never,
    abort: never,
  }
}

const isFailure = (error: unknown): boolean =>
  /^(broken|malformed|refused)/.test(String(codeOf(error)))
const isStaging = (error: unknown): boolean =>
  /^(FRAME_BROKEN|TRANSFER_INTERRUPTED|REQUEST_REFUSED)$/.test(String(codeOf(error)))
const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

async function expecting(
  work: () => Promise<unknown>,
  isExpected: (error: unknown) => boolean,
): Promise<void> {
  try {
    await work()
  } catch (error) {
    if (!isExpected(error)) throw error
  }
}

const named = (text: string): Hash => sha256Hex(text)

const frames = (corpus: Corpus): Target[] => [
  {
    name: 'frames between daemons',
    cost: 3,
    bytes: true,
    seeds: () => [
      ...corpus.messages.slice(0, 20).map((one) => latin1(frameOf(frameKind.text, one))),
      latin1(frameOf(frameKind.error, 'busy\ntoo much')),
      latin1(frameOf(frameKind.ping, '')),
    ],
    async check(input) {
      const bytes = Buffer.from(input, 'latin1')
      const bound = netBounds.requestBytes
      await expecting(() => readText(pipeOf(bytes), frameKind.text, bound), isFailure)
      await expecting(async () => {
        const pipe = pipeOf(bytes)
        for (let left = 100; left > 0; left--) {
          const header = await readHeader(pipe, bound)
          if (!header) return
          requireThat(header.bytes <= bound, 'the length is within its limit')
          if (header.kind === frameKind.error) await readError(pipe, header.bytes)
          textOf(await readBody(pipe, header.bytes))
        }
      }, isFailure)
    },
  },
  {
    name: 'credits of striped transfers',
    cost: 1,
    bytes: true,
    seeds: () => [latin1(creditFrame({ stamp: 7, blockLimit: 9, received: [1, 2] }).subarray(5))],
    check(input) {
      const credit = onlyThrows(() => parseCredit(Buffer.from(input, 'latin1')), isFailure)
      if (credit)
        same(latin1(creditFrame(credit).subarray(5)), latin1(Buffer.from(input, 'latin1')))
    },
  },
  {
    name: 'requests for chunks',
    cost: 1,
    seeds: () => [
      encodeRequest({ scope: 'in/abababababababab', hashes: [named('a'), named('b')] }),
    ],
    check(input) {
      const read = onlyThrows(() => decodeRequest(input), isStaging)
      if (read) same(encodeRequest(read), input)
    },
  },
  {
    name: 'attachments',
    cost: 1,
    bytes: true,
    seeds: () => [latin1(encodeAttachment([Buffer.from('abc'), Buffer.alloc(300, 1)]))],
    check(input) {
      const bytes = Buffer.from(input, 'latin1')
      const chunks = decodeAttachment(bytes)
      if (chunks) same(latin1(encodeAttachment(chunks)), latin1(bytes))
    },
  },
  {
    name: 'frames of chunks',
    cost: 2,
    bytes: true,
    seeds: () => [
      latin1(
        Buffer.concat([
          encodeFrameHead(named('a'), 3),
          Buffer.from('abc'),
          encodeFrameHead(named('b'), 'absent'),
          encodeFrameHead(named('c'), 'refused'),
        ]),
      ),
    ],
    async check(input) {
      const rest = [...input.slice(0, 4_096).matchAll(/[^]{1,7}/g)].map(([piece]) => piece)
      const reader = openFrameReader(() => {
        const piece = rest.shift()
        return Promise.resolve(piece === undefined ? undefined : Buffer.from(piece, 'latin1'))
      })
      await expecting(async () => {
        for (const name of ['a', 'b', 'c']) {
          const content = await reader.head(named(name))
          if (typeof content !== 'number') continue
          requireThat(content <= 4 * 1024 * 1024, 'the content is at most one chunk')
          await reader.fill(new Uint8Array(content))
        }
        await reader.end()
      }, isStaging)
    },
  },
  {
    name: 'headers for files of a log',
    cost: 2,
    seeds: () => [logHeader('checkpoint'), logHeader('tile/0/x001/000.p/7')],
    async check(input) {
      const log = openPeerLog(
        { file: () => Promise.resolve(undefined) },
        { filesPerMinute: 1e9, bytesPerMinute: 1e12 },
      )
      log.handles(input)
      await expecting(
        async () => {
          for await (const piece of log.serve(corpus.moments[0]!.site, input)) {
            requireThat(piece.length === 1, 'the response for a missing file is one byte')
          }
        },
        (error) => codeOf(error) === 'malformed',
      )
    },
  },
]

/**
 * Converts a parsed request to a value that can be signed. Not every part of a request is sent to
 * other sites.
 */
function plain(value: unknown): unknown {
  if (typeof value === 'boolean') return 0
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, member]) => [
      key,
      member instanceof Uint8Array ? '' : plain(member),
    ]),
  )
}

const bodies = (corpus: Corpus): string[] => [
  ...['accept', 'clause', 'agree'].map((verb) => `{"verb":"${verb}","hold":"abcd"}`),
  '{"verb":"dispute","hold":"abcd","contested":"1","reason":"too much","doc":""}',
  '{"verb":"settle","site":"site-b.example","amount":"5","payer":"us","reference":"bank 7"}',
  '{"verb":"forgive_balance","site":"site-b.example","amount":"5","reference":"x"}',
  '{"verb":"ruling","hold":"abcd","note":"x"}',
  '{"verb":"close","site":"site-b.example","forgive":1}',
  `{"hashes":["${'ab'.repeat(32)}"]}`,
  '{"directory":"/tmp/x"}',
  '{"site":"a","limit":"5"}',
  '{"below":5,"mirrors":["/a"],"retention_seconds":7}',
  '{"valid_seconds":600}',
  JSON.stringify(sampleReport),
  '{"phase":"reading","bytes_done":1,"bytes_total":2,"ms":3000}',
  '{"leave":{"tasks":"1-2","defaulted":["memory"]},"rows":[{"tasks":"","state":"gone"}]}',
  '{}',
  '{"witnesses":["a","b"],"quorum":2,"authorities":[]}',
  '{"grantee":"a","name":"physics","amount":"5","starts":1,"until":2}',
  corpus.notes[0]!,
]

const queries = [
  'from=1&limit=5',
  'path=checkpoint',
  'task=0&stream=stderr',
  'where=true',
  'entry=0',
  'day=1',
  'job=abcd',
  'state=open&user=ada&limit=3',
]

/** The server accepts headers of up to this many bytes. */
const urlMax = 16 * 1024

const api = (corpus: Corpus): Target[] => [
  {
    name: 'endpoints of the local API',
    cost: 3,
    seeds: () =>
      bodies(corpus).flatMap((body) =>
        ['5', '12'].map((at) => `${at}\nabcd\nfrom=1&limit=5\n${body}`),
      ),
    draw(random, seeds, pool) {
      const [, , , ...body] = random.pick(seeds).split('\n')
      const query = mutateText(random.pick(queries), random, ['&from=2'])
      const name = random.pick(['abcd', 'ab'.repeat(32), 'site-b.example', pool.text(random)])
      const whole = corpus.mutated(body.join('\n'), random, pool)
      const head = [name, query].map((line) => line.replaceAll('\n', ''))
      return [random.int(endpoints.length), ...head, escaped(whole, random)].join('\n')
    },
    check(input) {
      const [at = '', place = '', query = '', ...body] = input.split('\n')
      const endpoint = endpoints[Number(at) % endpoints.length]
      const whole = Buffer.from(body.join('\n'))
      if (!endpoint || whole.length > Math.max(endpoint.bodyBytesMax, 1_000)) return
      const asked = endpoint.read({
        pathParam: place.slice(0, urlMax),
        query: new URLSearchParams(query.slice(0, urlMax)),
        body: whole,
      })
      if (asked.ok) encode(unshape(plain(asked.value)))
      else requireThat(typeof asked.refusal.detail === 'string', 'a reason')
    },
  },
]

/** JSON escapes can encode characters that are not valid in a text. */
function escaped(text: string, random: Random): string {
  const odd = random.pick(['\\ud800', '\\udc00', '\\u0000', '\\u001b', '\\u2028', '\\u0041'])
  if (!random.bernoulli(250)) return text
  return text.replace(random.pick(['too much', 'bank 7', 'physics']), odd)
}

const machine = { cores: 8, memoryBytes: 2 ** 34 }
const config = `${configWithEveryKey(machine)}
[users]
[user.eve]
allocation = "9 cr a month"
on_exhaustion = "deprioritize"
`
const slurm = (name: string): string =>
  readFileSync(join(import.meta.dirname, '..', 'fixtures', 'slurm', name), 'utf8')

function counts(...all: readonly number[]): void {
  for (const one of all) requireThat(Number.isSafeInteger(one) && one >= 0, `a count: ${one}`)
}

const texts: readonly Target[] = [
  {
    name: 'responses of a pricing program',
    cost: 1,
    seeds: () => [
      '{"id":7}',
      '{"id":7,"factor":0.8}',
      '{"id":7,"row":"night","factor":1.25}',
      '{"id":7,"refuse":"not this week"}',
    ],
    check(input) {
      const { answer } = parseBidderResponse(input)
      const words =
        answer.kind === 'refuse'
          ? answer.words
          : answer.kind === 'nothing'
            ? answer.why
            : (answer.row ?? '')
      requireThat(
        Buffer.byteLength(words) <= 512 && words.isWellFormed(),
        'the reason is valid in a refusal',
      )
      const factor = answer.kind === 'price' ? (answer.factorPermille ?? 1) : 1
      requireThat(
        Number.isSafeInteger(factor) && factor >= 1 && factor <= 1_000_000,
        'the factor is valid in a bid',
      )
    },
  },
  {
    name: "a home's report of its allocations",
    cost: 1,
    seeds: () => [
      encode({
        allocations: [
          {
            sid: sha256Hex('slice'),
            held: '7',
            spent: '1',
            stranded: [{ host: 'd.example', amount: '7' }],
          },
        ],
        months: [{ project: 'climate', month: '2026-03', users: [{ user: 'ada', spent: '1' }] }],
      }),
    ],
    check(input) {
      for (const { project, month } of readUsageReport(usagePrefix + input)?.months ?? []) {
        requireThat(!`${project}${month}`.includes('/'), 'the parts of a key contain no slash')
      }
    },
  },
  {
    name: 'config',
    cost: 30,
    seeds: () => [
      config,
      config.replaceAll(/^#([a-z_]+ =)/gm, '$1'),
      config.replace('"embedded"', '"slurm"'),
      '[a.b]\n"c d" = [1,\n2]\n',
    ],
    check(input) {
      const isProblem = (error: unknown): boolean =>
        error instanceof ConfigProblem && error.faults.every(({ line }) => line >= 1)
      onlyThrows(() => parseConfig(input, 'config.toml', machine), isProblem)
      const sources = input.split(/^(?=\[)/m).map((text, at) => ({ file: `${at}.toml`, text }))
      onlyThrows(
        () => parseSources(sources, machine, { file: 'defaults.toml', text: input }),
        isProblem,
      )
      onlyThrows(() => withCurrentNames('config.toml', input), isProblem)
    },
  },
  {
    name: 'output of Slurm',
    cost: 3,
    seeds: () =>
      [
        'errors.txt',
        'jobcomp.txt',
        'sinfo.txt',
        'squeue-counts.txt',
        'squeue-mixed.txt',
        'squeue-timeout.txt',
      ]
        .map(slurm)
        .concat('0-3,9%5', '1-7:2', '768', '3:0', '2-12:00:00', '7;c'),
    check(input) {
      const rows = parseJobs(input) ?? []
      for (const { exitCode = 0, startEpochMs, endEpochMs, positions = [] } of rows) {
        counts(exitCode, startEpochMs, endEpochMs, ...positions.slice(0, 1_000))
        requireThat(exitCode <= 255, `an exit code: ${exitCode}`)
      }
      indexRows(rows, rows[0]?.jobId ?? '1', 5)
      const nodes = parseNodes(input)
      if (nodes) {
        const { queues, node, reasons, gpuModels: _, nodeFeatures: _features, ...totals } = nodes
        counts(...Object.values(totals), ...(Object.values(node ?? {}) as number[]))
        requireThat(
          reasons.every((reason) => reason.length > 0),
          'the reason is not empty',
        )
        for (const { name: __, nodes: sizes = [], lacksMemory: _memory, ...queue } of queues) {
          counts(...[queue, ...sizes].flatMap((one) => Object.values(one) as number[]))
        }
      }
      const { queued, running } = parseCounts(input)
      counts(queued, running, parseExit(input), parseTimeLimit(input) ?? 0)
      parseIndexes(input)
      parseSubmitted(input)
      parseCompletions(input, new Set(['ab'.repeat(8)]))
      failureOf(input)
      refusalOf(input)
    },
  },
  {
    name: "supervisors' records",
    cost: 1,
    seeds: () => [
      'end exited 0 123\n0m1.25s 0m0.03s\n1m1s 0m2.5s\ndone\n',
      'end exited 0 1\n0m0s 0m0s\n0m1s 0m0s\npeak 4096 0\ncpu 2500000\ndone\n',
      'end lost -1 0\n\n\ndone\n',
    ],
    check(input) {
      const end = parseEnd(input, 7)
      if (end) {
        counts(end.durationMs, end.cpuMs)
        requireThat(end.exitCode >= -1 && end.exitCode <= 255, `an exit code: ${end.exitCode}`)
      }
      counts(parseTimes(input))
    },
  },
]

const scratch = mkdtempSync(join(tmpdir(), 'gridnode-fuzz-'))
process.once('exit', () => rmSync(scratch, { recursive: true, force: true }))

const files = (corpus: Corpus): Target[] => [
  {
    name: 'records with their checksums',
    cost: 2,
    seeds: () => [sealRecord('a/b', { a: 1n, b: 'x' }), sealRecord('a/b', [1, null])],
    check(input) {
      onlyThrows(
        () => openRecord('a/b', input),
        (error) => codeOf(error) === 'CORRUPT',
      )
    },
  },
  {
    name: 'marks',
    cost: 60,
    bytes: true,
    seeds: () => {
      const mark = { origin: corpus.logVerifier.name, size: 5, root: 'ab'.repeat(32) }
      return [encode({ ...mark, check: sha256Hex(`${mark.origin}\n5\n${mark.root}\n`) })]
    },
    draw: (random, seeds) => mutateBytes(seeds[0]!, random, []),
    check(input) {
      const path = join(scratch, 'mark')
      writeFileSync(path, Buffer.from(input, 'latin1'))
      const mark = onlyThrows(
        () => readMark(path),
        (error) => codeOf(error) === 'CORRUPT',
      )
      if (mark) requireThat(mark.size === 5, 'only the mark that was written is accepted')
    },
  },
]
