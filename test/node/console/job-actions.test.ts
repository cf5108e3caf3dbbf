// Tests what the console signs, and which job actions it offers.

import type { webcrypto } from 'node:crypto'
import { alter } from '../../../cli/commands/alter.ts'
import { controlOptions, filterOptions } from '../../../cli/jobs/control-command.ts'
import { invoiceCommand, reportCommand } from '../../../node/console/page/accounting/commands.ts'
import { changes, readChange } from '../../../node/console/page/jobs/actions/changes.ts'
import { movedText } from '../../../node/console/page/jobs/actions/move-text.ts'
import { actionsFor, signals } from '../../../node/console/page/jobs/available-actions.ts'
import { jobCommand } from '../../../node/console/page/jobs/commands.ts'
import { listCommand, parseFilter } from '../../../node/console/page/jobs/filter-syntax.ts'
import { isOutOfMemory, resubmitQuery } from '../../../node/console/page/jobs/resubmit-tasks.ts'
import { describeTask } from '../../../node/console/page/jobs/task-text.ts'
import { canonical, signedNote } from '../../../node/console/page/shared/notes.ts'
import { offersCommand } from '../../../node/console/page/sites/site-text.ts'
import type { JobDetail, JobSummary, TaskRow } from '../../../protocol/api/jobs.ts'
import { fromHex, toHex } from '../../../protocol/base/crypto.ts'
import { encode } from '../../../protocol/base/encoding.ts'
import { parseSealed, verifySealed } from '../../../protocol/base/envelope.ts'
import { shaped } from '../../../protocol/base/shape.ts'
import { jobFormat } from '../../../protocol/rules/jobs/job-format.ts'
import { changeShape, signalNames } from '../../../protocol/rules/jobs/request.ts'
import { unstartedTask, verdictOf } from '../../../protocol/rules/jobs/run.ts'
import { optionTable } from '../../../protocol/scripts/options/option-table.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('job actions in the console')

t("a browser's signed requests have the same encoding as those of the command line", async () => {
  const pair = (await crypto.subtle.generateKey('Ed25519', false, [
    'sign',
    'verify',
  ])) as webcrypto.CryptoKeyPair
  const publicKey = toHex(new Uint8Array(await crypto.subtle.exportKey('raw', pair.publicKey)))
  const body = { b: ['ä"\\\u001f\u2028', 3], a: { name: '\u{1f600}', at: 0 }, a_b: '' }
  assert.equal(canonical(body), encode(body))
  const sign = (bytes: Uint8Array<ArrayBuffer>): Promise<ArrayBuffer> =>
    crypto.subtle.sign('Ed25519', pair.privateKey, bytes)
  const { note, id } = await signedNote('job', body, { user: 'ada', key: { publicKey, sign } })
  const sealed = parseSealed(note, { bytesMax: 10_000 })
  assert.ok(sealed.ok)
  assert.equal(
    [sealed.value.kind, sealed.value.sid, sealed.value.body],
    ['job', id, { ...body, format: jobFormat }],
  )
  const verifier = { name: 'ada/gridnode/user', publicKey: fromHex(publicKey)! }
  assert.ok(verifySealed(sealed.value, verifier))
})

t("offers only the actions that apply to the job's state", () => {
  const none = {
    total: 4,
    waiting: 0,
    queued: 0,
    running: 0,
    returning: 0,
    done: 0,
    failed: 0,
    cancelled: 0,
  }
  const job = (state: JobSummary['state'], tasks: object, endedEpochMs?: number): JobSummary => ({
    job: '3f2a',
    name: '',
    user: 'ada',
    state,
    note: '',
    submittedEpochMs: 0,
    spent: '0',
    held: '0',
    sites: [],
    tasks: { ...none, ...tasks },
    ...(endedEpochMs !== undefined && { endedEpochMs }),
  })
  assert.equal(actionsFor(job('waiting', { waiting: 4 })), ['hold', 'cancel'])
  assert.equal(actionsFor(job('held', { waiting: 4 })), ['release', 'cancel'])
  assert.equal(actionsFor(job('active', { running: 4 })), ['suspend', 'requeue', 'move', 'cancel'])
  assert.equal(
    actionsFor(job('active', { running: 1, waiting: 3 }), {
      heldTasks: '1-3',
      taskRows: [{ task: 4, state: 'suspended', site: 'a', contract: '' }],
    }),
    ['release', 'hold', 'resume', 'requeue', 'move', 'signal', 'cancel'],
  )
  const rental = { startEpochMs: 0, endEpochMs: 1, confirmed: true }
  assert.equal(actionsFor({ ...job('active', { queued: 2, running: 2 }), rental }), ['cancel'])
  assert.equal(actionsFor(job('done', { done: 4 }, 1)), [])
  assert.equal(actionsFor({ ...job('waiting', { waiting: 4 }), isOthers: true }), [])
})

t('describes the effects of moving several jobs before the user confirms', () => {
  const job = (running: number, queued: number, waiting: number, site: string): JobSummary =>
    ({ tasks: { running, queued, waiting }, sites: [site] }) as unknown as JobSummary
  assert.equal(
    movedText([job(1_000, 0, 0, 'a.example'), job(200, 1, 3, 'b.example')]),
    '1,200 running tasks at a.example and b.example will be terminated and restarted elsewhere. ' +
      'Usage so far is charged. 1 queued task will be withdrawn. 3 pending tasks will also run ' +
      'elsewhere.',
  )
  assert.equal(
    movedText([job(1, 0, 0, 'a.example')]),
    '1 running task at a.example will be terminated and ' +
      'restarted elsewhere. Usage so far is charged.',
  )
})

t('the console supports the same changes and signals as the command line', async () => {
  assert.equal(signals.toSorted(), signalNames.toSorted())
  const options = Object.keys(alter.options ?? {}).filter(
    (name) => !(name in controlOptions) && !(name in filterOptions),
  )
  // These grant entry to tasks, which a browser's key has only for some of its user's jobs [TOKEN-5].
  const commandLineOnly = ['assign', 'shared-account']
  assert.equal(
    [...changes.map(({ option }) => option), ...commandLineOnly].toSorted(),
    options.toSorted(),
  )

  const none = await readChange(
    Object.fromEntries(
      changes
        .filter(({ name }) => name === 'at-once' || optionTable[name].alter?.none)
        .map(({ option }) => [option, 'none']),
    ),
    () => assert.fail('the site is not asked'),
  )
  assert.equal(none.error, {})
  const shape = shaped(changeShape, none.change)
  assert.ok(shape.ok && shape.value.deadline_ms === 0 && shape.value.after?.length === 0)

  const asked: unknown[] = []
  const typed = { budget: '2.5', walltime: 'x', begin: ' 16:00', after: 'afterok:3f' }
  const read = await readChange(typed, async (words) => {
    asked.push(words)
    return { wrong: {}, faults: [], fields: { begin_ms: 5, after: [], cores: 1, name: 'job' } }
  })
  assert.equal(asked, [{ begin: '16:00', after: 'afterok:3f' }])
  assert.equal(read, {
    change: { budget: '2500000', begin_ms: 5, after: [], after_any: 0 },
    error: { walltime: 'expected a duration such as 90m or 1:30:00' },
  })
})

t('builds the gridnode command that is equivalent to what a page shows', () => {
  const list = (kind: string, words: string, user = 'ada'): string | undefined =>
    listCommand({ kind, asked: parseFilter(words).params, user })
  assert.equal(
    [list('', ''), list('open', 'a b'), list('failed', 's?', '')],
    [
      'gridnode status --user ada',
      "gridnode status --user ada --open --name '*a b*'",
      "gridnode status --all-users --state failed --name 's?'",
    ],
  )
  assert.equal(
    [list('', 'state:held site:birch queue:night x'), list('open', 'project:physics')],
    [
      "gridnode status --user ada --name '*x*' --state held --site birch --queue night",
      'gridnode status --user ada --open --project physics',
    ],
  )
  const others = ['state:done,failed', '-name:x', 'name:a b', 'user:bob']
  assert.equal(
    others.map((words) => list('', words)),
    others.map(() => undefined),
  )
  assert.equal(
    [list('done', 'state:done'), list('', 'user:bob', '')],
    [undefined, 'gridnode status --user bob'],
  )
  const rows = [
    { task: 3, state: 'done' },
    { task: 7, state: 'failed' },
  ]
  const job = { job: '3f2a91c0b7d4', taskRows: rows, tasks: { total: 9 } } as unknown as JobDetail
  const log = (asked: string, of = job): string => jobCommand(of, 'log', new URLSearchParams(asked))
  assert.equal(
    [log(''), log('task=4'), log('task=5&stream=both', { ...job, endedEpochMs: 1 })],
    [
      'gridnode logs --task 7 3f2a91c0b7d4',
      'gridnode logs --task 4 --follow 3f2a91c0b7d4',
      'gridnode logs --task 5 --stream stderr 3f2a91c0b7d4',
    ],
  )
  const one = { ...job, tasks: { ...job.tasks, total: 1 }, endedEpochMs: 1 }
  assert.equal(log('', one), 'gridnode logs 3f2a91c0b7d4')
  const report = { period: '', by: 'month', scope: 'own', only: {} }
  assert.equal(
    [
      reportCommand(report),
      reportCommand({ ...report, period: '2026-03..2026-05', by: 'user,site' }),
      invoiceCommand('b.example', '2026-03'),
      offersCommand(''),
      offersCommand('cores_free > 4'),
    ],
    [
      'gridnode billing report',
      'gridnode billing report --period 2026-03..2026-05 --by user,site',
      'gridnode billing invoice b.example --period 2026-03',
      'gridnode sites',
      "gridnode sites --where 'cores_free > 4'",
    ],
  )
})

t('a value from a link is quoted as one shell word in the copied command', () => {
  const text = "x';echo $(id)|sh\u0003"
  const word = "'x'\\'';echo $(id)|sh‹0003›'"
  const own = { period: text, by: text, scope: text, only: { user: text } }
  assert.equal(
    [
      offersCommand(text),
      invoiceCommand(text, undefined),
      reportCommand(own),
      listCommand({ kind: '', asked: {}, user: text }),
    ],
    [
      `gridnode sites --where ${word}`,
      `gridnode billing invoice ${word}`,
      `gridnode billing report --period ${word} --by ${word} --for ${word} --user ${word}`,
      `gridnode status --user ${word}`,
    ],
  )
})

t('tasks that ran out of memory are resubmitted with enough memory', () => {
  const verdict = verdictOf({ ...unstartedTask, task: 13, how: 'memory' })
  assert.ok(verdict.kind === 'failed')
  const { reason, detail } = verdict
  const row = (task: number, mib: number): TaskRow => ({
    task,
    state: 'failed',
    site: 'b',
    contract: '',
    exitCode: 137,
    reason,
    detail,
    memoryBytesPeak: mib * 2 ** 20,
  })
  assert.ok(isOutOfMemory(row(13, 0)))
  assert.ok(!isOutOfMemory({ reason: 'exit_code' }))
  assert.equal(
    [describeTask(row(13, 2_048), 2_048), describeTask(row(13, 0), 512)],
    ['out of memory: used 2 GiB, requested 2 GiB', 'out of memory: requested 512 MiB'],
  )
  const job = { job: '3f2a', memoryMib: 64, tasks: { total: 9 } } as unknown as JobDetail
  const rows = [row(3, 64), row(4, 230), row(7, 0)]
  assert.equal(
    [resubmitQuery(job, rows, true), resubmitQuery(job, rows, false)],
    [
      { again: '3f2a', tasks: '3-4,7', memory: '512MiB' },
      { again: '3f2a', tasks: '3-4,7', memory: '' },
    ],
  )
  const one = { ...job, memoryMib: 2_048, tasks: { ...job.tasks, total: 1 } }
  assert.equal(resubmitQuery(one, [row(0, 1_900)], true), {
    again: '3f2a',
    tasks: '',
    memory: '4096MiB',
  })
})
