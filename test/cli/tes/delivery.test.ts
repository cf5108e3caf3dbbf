// Tests that a TES task reports incomplete results, and destroys no file without a report.

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { siteClient } from '../../../cli/base/client.ts'
import type { Context as Command } from '../../../cli/base/command.ts'
import { selectSite } from '../../../cli/base/site-selection.ts'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { finishTask } from '../../../cli/tes/finish-task.ts'
import { taskLayout } from '../../../cli/tes/task-layout.ts'
import { savedName, taskScript } from '../../../cli/tes/task-script.ts'
import type { BatchRow, ResultTree } from '../../../protocol/api/batch.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { decimalOf } from '../../../protocol/base/decimal-id.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { fixtureNode } from '../fixture-node.ts'
import { writeFiles } from '../submit/data-bench.ts'

const t = suite('delivery of TES outputs')
const job = '0123456789ab'
const kept = `a.before-${decimalOf(job)}`
const executors = [{ image: 'tools', command: ['true'] }]
const output = 'results/outputs/0'

interface Outcome {
  readonly paths?: readonly string[]
  readonly row?: Partial<BatchRow>
  readonly unreturned?: ResultTree['unreturned']
  readonly served?: string
}

/** The output directory has the files `a` and `b` with the content `old`. Each result is `new`. */
async function open(ctx: Context, outcome: Outcome) {
  const { paths = [`${output}/a`, savedName], served = 'new', unreturned } = outcome
  const url = realpathSync(ctx.tmp())
  writeFiles(url, { a: 'old', b: 'old' })
  const digest = sha256Hex(sha256Hex('new'))
  const files = paths.map((path) => ({ path, sizeBytes: 3, executable: false, digest }))
  const node = await fixtureNode(ctx, {
    [`GET /v1/jobs/${job}/tree`]: () => ({ json: { files, directories: [], unreturned } }),
    [`GET /v1/jobs/${job}/tree/file`]: () => ({
      write: (response: ServerResponse) => void response.end(served),
    }),
    [`PUT /v1/jobs/${job}/fetched`]: () => ({ json: {} }),
  })
  const terminal = {
    env: { HOME: ctx.tmp() },
    cwd: url,
    nowEpochMs: Date.now,
  } as unknown as Terminal
  const client = siteClient(await selectSite(node.directory, terminal))
  const context = { terminal, client: () => client, suggest: String } as unknown as Command
  const request = {
    task: { executors, outputs: [{ path: '/out', url }] },
    directories: [url],
    defaults: [],
  }
  const row = { job, state: 'done', taskRows: [], submittedEpochMs: Infinity, ...outcome.row }
  return {
    isConfirmed: () => node.asked.some(({ path }) => path.endsWith('/fetched')),
    files: () =>
      Object.fromEntries(
        readdirSync(url).map((name) => [name, readFileSync(`${url}/${name}`, 'utf8')]),
      ),
    async finish() {
      const notes: string[] = []
      const { state, log } = await finishTask(context, request, row as BatchRow, {
        signal: new AbortController().signal,
        note: async (text) => void notes.push(text),
      })
      return { state, text: [...notes, ...log.system_logs].join('\n') }
    },
  }
}

const [untouched, replaced] = [
  { a: 'old', b: 'old' },
  { a: 'new', b: 'old' },
]
const both = { ...replaced, [kept]: 'old' }
const overflow = { bytes: 2, bytes_max: 1, files: 1, files_max: 1 }
const unreturned = { count: 1, files: [{ path: 'c', reason: 'limit' }] }

for (const [name, outcome, state, report, files] of [
  ['a complete task', {}, 'COMPLETE', /^replacing \S+\/a$/, replaced],
  ['a file that is newer than the job', { row: { submittedEpochMs: 0 } }, 'COMPLETE', kept, both],
  ['a failed job', { row: { state: 'failed' } }, 'SYSTEM_ERROR', kept, both],
  ['a file that was not returned', { unreturned }, 'SYSTEM_ERROR', 'c was not returned', both],
  [
    'a result above a limit',
    { unreturned: { count: 0, files: [], overflow } },
    'SYSTEM_ERROR',
    'exceed',
    both,
  ],
  ['an interrupted script', { paths: [`${output}/a`] }, 'SYSTEM_ERROR', 'not all outputs', both],
  ['an empty result', { paths: [] }, 'SYSTEM_ERROR', 'not all outputs', untouched],
  ['a missing output', { paths: [savedName] }, 'COMPLETE', '/out was not created', untouched],
  [
    'a file in place of a directory',
    { paths: [`${output}/a`, `${output}/b/c`, savedName] },
    'SYSTEM_ERROR',
    'b is not a directory',
    untouched,
  ],
] as const) {
  t(`${name} gives ${state} and a report, and a repetition changes nothing`, async (ctx) => {
    const task = await open(ctx, outcome)
    const first = await task.finish()
    assert.equal([first.state, task.files()], [state, files], first.text)
    assert.match(first.text, report)
    // [ARCHIVE-6] Only then may the results expire.
    assert.equal(task.isConfirmed(), state === 'COMPLETE')
    assert.equal([(await task.finish()).state, task.files()], [state, files])
  })
}

t('a download that is cut short leaves the earlier file', async (ctx) => {
  const task = await open(ctx, { served: 'n' })
  await assert.rejects(() => task.finish(), /incomplete download/)
  assert.equal(task.files(), untouched)
})

t('a file that the host has copied only in part is not an output', (ctx) => {
  const [cwd, step] = [ctx.tmp(), ctx.tmp()]
  writeFiles(step, { large: 'x'.repeat(99_999), small: 'x' })
  const task = {
    executors,
    outputs: ['large', 'small'].map((name) => ({ path: `${step}/${name}`, url: '/out' })),
  }
  spawnSync('sh', ['-c', `trap '' XFSZ; ulimit -f 8\n${taskScript(task, taskLayout(task))}`], {
    cwd,
  })
  const paths = [output, savedName, 'results/outputs/1', 'results/partial/1']
  assert.equal(
    paths.filter((path) => existsSync(`${cwd}/${path}`)),
    paths.slice(2),
  )
})
