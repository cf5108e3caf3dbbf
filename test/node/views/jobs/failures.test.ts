// Tests how failed tasks are grouped by cause.

import { storeTree } from '../../../../node/staging/stored-tree.ts'
import { withFailures } from '../../../../node/views/jobs/failures.ts'
import { errorLine, logLines, masked } from '../../../../node/views/jobs/failures/error-line.ts'
import { taskRow } from '../../../../node/views/jobs/task-row.ts'
import { namedRowsMax, type JobDetail } from '../../../../protocol/api/jobs.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import { rangesHave, type Ranges } from '../../../../protocol/base/ranges.ts'
import type { Tables } from '../../../../protocol/base/tables.ts'
import type { HomeTask } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { openSite } from '../../staging/sites.ts'

const t = suite('failures by cause')
const job = 'ab'.repeat(6) as JobId

type End = readonly [exitCode: number, stderr: string]

async function failedJob(ctx: Context, ends: readonly End[]) {
  const { store: chunks } = await openSite(ctx)
  const trees = new Map<string, string>()
  for (const text of new Set(ends.map(([, stderr]) => stderr))) {
    const bytes = Buffer.from(text)
    const hash = sha256Hex(bytes)
    await chunks.put(hash, bytes)
    const files = [
      { path: 'stderr', executable: 0, sizeBytes: bytes.length, chunks: [hash] },
    ] as never
    trees.set(text, await storeTree(chunks, { files, directories: [] }, `result-x-${trees.size}`))
  }
  const tasks = ends.map(([code, text], task) => {
    const report = { state: 'ended', exit_code: code, tree: trees.get(text), tree_bytes: 0 }
    return { job, task, state: 'failed', reason: 'exit_code', detail: '', report } as HomeTask
  })
  const tables: Tables = new Map([
    ['homeTasks', new Map(tasks.map((one) => [taskKey(job, one.task), one]))],
  ])
  return (only?: Ranges): Promise<JobDetail> => {
    const rows = tasks.filter(({ task }) => !only || rangesHave(only, task)).slice(0, namedRowsMax)
    const detail = { job, tasks: { failed: tasks.length }, taskRows: rows.map(taskRow) }
    return withFailures({ tables, chunks }, detail as unknown as JobDetail, only)
  }
}

t('ignores numbers and paths, and names a signal', async (ctx) => {
  const read = await failedJob(ctx, [
    [139, 'step 7'],
    [2, 'item_1: invalid value at 17'],
    [1, 'cat: in/liver: No such file or directory'],
    [2, 'item_3: invalid value at -0.5'],
    [2, 'item_4: invalid value at 0x1f'],
    [1, 'cat: lung.dat: No such file or directory'],
  ])
  const { failures, taskRows } = await read()
  assert.equal(
    failures?.map(({ tasks, signal, first }) => [tasks, first.message ?? signal]),
    [
      ['1,3-4', 'item_1: invalid value at 17'],
      ['2,5', 'cat: in/liver: No such file or directory'],
      ['0', 'SIGSEGV'],
    ],
  )
  assert.equal(taskRows[3]!.message, 'item_3: invalid value at -0.5')
  assert.ok(masked('java.io.IOException: 1') !== masked('java.io.EOFException: 1'))
})

t('many different messages do not hide a crash', async (ctx) => {
  const varied = Array.from('abcdefghijkl', (name): End => [1, `bad sample ${name}`])
  const quoted = Array.from('abc', (name): End => [1, `KeyError: '${name}'`])
  const read = await failedJob(ctx, [...varied, ...quoted, [134, 'step 7']])
  const { failures = [], failuresOther } = await read()
  assert.equal([failures[0]!.tasks, failures.at(-1)!.signal], ['12-14', 'SIGABRT'])
  assert.equal(failuresOther, { causes: 4, tasks: '8-11', count: 4 })
})

t('examines 1,000 of 100,000 failed tasks, and says how to continue', async (ctx) => {
  const read = await failedJob(
    ctx,
    Array.from({ length: 100_000 }, (_, task): End => [1, task === 1_999 ? 'rare' : 'common']),
  )
  const first = await read()
  assert.equal(
    first.failures?.map(({ tasks }) => tasks),
    ['0-999'],
  )
  assert.equal(first.failuresUnread, { count: 99_000, next: '1000-1999' })
  const next = await read([[1_000, 1_999]])
  assert.equal(
    next.failures?.map(({ tasks }) => tasks),
    ['1000-1998', '1999'],
  )
  assert.equal(next.failuresUnread, undefined)
})

t('finds the error among the stack frames and remarks of Python, R, Java and shells', () => {
  const cases = {
    "KeyError: 'x'":
      'Traceback (most recent call last):\r\n  File "a.py", line 1\r\n' +
      "KeyError: 'x'\r\nsrun: error: n1: task 0: Exited with exit code 1\n",
    'Error in lm.fit(x, y) : 0 (non-NA) cases':
      'Error in lm.fit(x, y) : \n  0 (non-NA) cases\nCalls: lm -> lm.fit\n' +
      'In addition: Warning message:\n  cannot open file\nExecution halted\n',
    'java.io.IOException: full':
      'Exception in thread "main" java.lang.IllegalStateException: row\n\tat A.main(A.java:1)\n' +
      `Caused by: java.io.IOException: full\n${'\tat A.f(A.java:2)\n'.repeat(40)}\t... 1 more\n`,
    'a.sh: line 3: X: unbound variable':
      'Warning: missing cache\na.sh: line 3: X: unbound variable\n+ exit 1\n\nreal\t0m1.0s\n',
  }
  assert.equal(
    Object.values(cases).map((log) => errorLine(logLines(log))),
    Object.keys(cases),
  )
})
