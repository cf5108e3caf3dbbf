// Tests appending to output files: which options request it, and that a task's output is appended
// once, wherever a copy-back is interrupted.

import { spawnSync } from 'node:child_process'
import { appendFileSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Context } from '../../../../cli/base/command.ts'
import type { Terminal } from '../../../../cli/base/terminal.ts'
import { appendOutput } from '../../../../cli/results/append-output.ts'
import { openRecords, type JobRecord } from '../../../../cli/results/records.ts'
import {
  markDiscardedRun,
  outputFilesOf,
  progressOf,
  writePieces,
  writeStreams,
} from '../../../../cli/results/write-streams.ts'
import type { BatchRow, ResultTree } from '../../../../protocol/api/batch.ts'
import { readDirectives } from '../../../../protocol/scripts/directives.ts'
import { explainRows } from '../../../../protocol/scripts/explain-rows.ts'
import { assert, suite } from '../../../harness.ts'
import { openUncheckedRig, put, type Rig } from './submit-rig.ts'

const t = suite('appending to output files')
const earlier = { o: 'earlier\n', e: 'earlier\n' }
const read = (rig: Rig, name: string): string => readFileSync(join(rig.cwd, name), 'utf8')

const cases: readonly (readonly [string, string, readonly string[], string, string])[] = [
  ['lsf/bsub', '', ['-o', 'o', '-e', 'e', 'true'], 'earlier\nout\n', 'earlier\nerr\n'],
  ['lsf/bsub', '', ['-oo', 'o', '-e', 'e', 'true'], 'out\n', 'earlier\nerr\n'],
  ['lsf/bsub', '', ['-o', 'o', '-eo', 'e', 'true'], 'earlier\nout\n', 'err\n'],
  ['grid_engine/qsub', '#$ -o o -e e', ['job.sh'], 'earlier\nout\n', 'earlier\nerr\n'],
  ['grid_engine/qsub', '', ['-o', 'o', '-j', 'y', 'job.sh'], 'earlier\nout\nerr\n', 'earlier\n'],
  ['posix/qsub', '#PBS -o o -e e', ['job.sh'], 'out\n', 'err\n'],
  ['slurm/sbatch', '#SBATCH -o o -e e', ['job.sh'], 'out\n', 'err\n'],
  [
    'slurm/sbatch',
    '#SBATCH -o o -e e --open-mode=append',
    ['job.sh'],
    'earlier\nout\n',
    'earlier\nerr\n',
  ],
  [
    'slurm/sbatch',
    '#SBATCH -o o',
    ['--open-mode=append', 'job.sh'],
    'earlier\nout\nerr\n',
    'earlier\n',
  ],
  [
    'slurm/sbatch',
    '#SBATCH -o o --open-mode=append',
    ['--open-mode=truncate', 'job.sh'],
    'out\nerr\n',
    'earlier\n',
  ],
]

t("each batch command appends in the same cases as the scheduler's own command", async (ctx) => {
  for (const [command, directive, args, ...expected] of cases) {
    const rig = await openUncheckedRig(ctx)
    put(rig, { ...earlier, 'job.sh': `#!/bin/sh\n${directive}\ntrue\n` })
    const { code, err } = await rig.call(command, ...args)
    assert.equal(code, 0, err)
    // A file that Slurm truncates is not sent, so the task does not leave it.
    const isSent = ([name]: [string, string]): boolean =>
      command !== 'slurm/sbatch' || expected[name === 'o' ? 0 : 1].startsWith('earlier')
    const unchanged = Object.fromEntries(Object.entries(earlier).filter(isSent))
    rig.left = { ...unchanged, stdout: 'out\n', stderr: 'err\n' }
    await rig.call('slurm/squeue')
    assert.equal([directive, args, read(rig, 'o'), read(rig, 'e')], [directive, args, ...expected])
  }
})

t('text that a task writes to its output file by name appears there once', async (ctx) => {
  for (const [written, stdout, expected] of [
    ['step\n', '', 'step\n'],
    ['step\n', 'script\n', 'script\nstep\n'],
    ['tee\n', 'tee\n', 'tee\n'],
    ['tee\n', 'script\ntee\n', 'script\ntee\n'],
    ['', 'script\n', 'script\n'],
  ] as const) {
    const rig = await openUncheckedRig(ctx)
    await rig.call('slurm/sbatch', '-o', 'o', '--wrap', 'true')
    rig.left = { o: written, stdout }
    await rig.call('slurm/squeue')
    assert.equal([read(rig, 'o'), readdirSync(rig.cwd)], [expected, ['o']])
  }
})

t('explain shows which output streams are appended, and the directive that causes it', () => {
  const explained = (lines: string, args: readonly string[] = []): unknown => {
    const dialect = lines.startsWith('#BSUB') ? 'lsf' : 'slurm'
    const result = readDirectives(`#!/bin/sh\n${lines}\ntrue\n`, { dialect, args })
    if (!result.ok) return result
    const options = { site: {}, commandLine: {}, merged: result.value.options }
    return explainRows({ directives: result.value, options, fallbackName: '', interpreter: '' })
      .filter(({ what }) => what === 'append')
      .map(({ value, option }) => `${option}: ${value}`)
  }
  assert.equal(
    [
      explained('#SBATCH --open-mode=append'),
      explained('#BSUB -oo o\n#BSUB -e e'),
      explained('#BSUB -o o', ['-oo', 'other']),
    ],
    [
      ['#SBATCH --open-mode: stdout, stderr (by the batch commands)'],
      ['#BSUB -e: stderr (by the batch commands)'],
      [],
    ],
  )
})

t(
  "each task's output is appended to the existing file once, even if the copy-back is retried",
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    put(rig, { o: 'earlier\n' })
    const { ino } = statSync(join(rig.cwd, 'o'))
    await rig.call('lsf/bsub', '-o', 'o', 'true')
    const left = { o: 'earlier\n', stdout: 'same\n', result: '1' }
    rig.left = [left, left]
    // The refused file ends the copy-back after the streams.
    put(rig, { '.gridnodeignore': './x\n' })
    for (let round = 0; round < 2; round++) {
      assert.match((await rig.call('slurm/squeue')).err, 'cannot copy results back yet')
      assert.equal(read(rig, 'o'), 'earlier\nsame\n')
    }
    put(rig, { '.gridnodeignore': '' })
    assert.equal((await rig.call('slurm/squeue')).err, '')
    assert.equal([read(rig, 'o'), statSync(join(rig.cwd, 'o')).ino], ['earlier\nsame\nsame\n', ino])
    assert.equal(readdirSync(rig.cwd).toSorted(), ['.gridnodeignore', 'o', 'result'])
    assert.equal(readdirSync(join(rig.env['HOME']!, '.local/state/gridnode/batch/append')), [])
  },
)

function appender(home: string) {
  const terminal = { env: { HOME: home }, nowEpochMs: () => 0 } as unknown as Terminal
  return (job: string, text: () => string): Promise<void> =>
    appendOutput(
      openRecords(terminal),
      {
        record: { job, brought: [] } as unknown as JobRecord,
        task: 0,
        key: '',
        target: `${home}/log`,
      },
      (handle) => handle.writeFile(text()),
    )
}

t('a failed download leaves the file unchanged', async (ctx) => {
  const home = ctx.tmp()
  writeFileSync(join(home, 'log'), 'earlier\n')
  await assert.rejects(
    appender(home)('a', () => {
      throw new Error('cut')
    }),
    /cut/,
  )
  assert.equal(readdirSync(home).toSorted(), ['.local', 'log'])
  await appender(home)('a', () => 'a\n')
  assert.equal(readFileSync(join(home, 'log'), 'utf8'), 'earlier\na\n')
})

t(
  "an append interrupted by a full disk is completed before the next job's output is appended",
  async (ctx) => {
    const source = join(import.meta.dirname, '../../../../cli/results')
    const before = '-'.repeat(1_500)
    const text = 'a'.repeat(1_000)
    for (const foreign of ['', 'from the user\n']) {
      const home = ctx.tmp()
      const log = join(home, 'log')
      writeFileSync(log, before)
      const program = `
      import { appendOutput } from ${JSON.stringify(`${source}/append-output.ts`)}
      import { openRecords } from ${JSON.stringify(`${source}/records.ts`)}
      const records = openRecords({ env: process.env, nowEpochMs: Date.now })
      const append = { record: { job: 'a', brought: [] }, task: 0, key: '', target: 'log' }
      await appendOutput(records, append, (handle) => handle.writeFile('${text}'))`
      // The file size limit simulates a full disk.
      spawnSync(
        'prlimit',
        ['--fsize=2000', process.execPath, '--input-type=module', '-e', program],
        {
          cwd: home,
          env: { HOME: home, PATH: '/usr/bin:/bin' },
        },
      )
      assert.equal(statSync(log).size, 2_000)
      appendFileSync(log, foreign)
      await appender(home)('b', () => 'b\n')
      await appender(home)('a', () => text)
      assert.equal(
        readFileSync(log, 'utf8'),
        `${before}${text.slice(0, 500)}${foreign}${text.slice(500)}b\n`,
      )
      assert.equal(readdirSync(home).toSorted(), ['.local', 'log'])
    }
  },
)

for (const [other, expected] of [
  ['', ['last']],
  ['other', ['otherfirst', 'second', 'last']],
  ['edited', ['edited', 'last']],
] as const)
  t(
    `[FORWARD-5] the output of a lost run is ${other ? `marked beside ${other} lines` : 'removed'}`,
    async (ctx) => {
      const home = ctx.tmp()
      const terminal = { env: { HOME: home }, nowEpochMs: Date.now } as unknown as Terminal
      const streams = { out: 'log', error: 'log', append: { out: true } }
      const record = {
        job: 'a',
        dialect: 'slurm',
        root: home,
        directory: home,
        streams,
        brought: [],
      } as unknown as JobRecord
      const row = { job: 'a', taskRows: [], proxy: { id: '1' } } as unknown as BatchRow
      const [records, one] = [openRecords(terminal), { record, row, task: 0 }]
      records.put(record)
      const file = outputFilesOf(one)[0]!
      if (other === 'other') writeFileSync(file.target, other)
      for (const tranche of ['first', 'second']) {
        const after = { tranche, bytes: tranche.length, crc: 0 }
        const pieces = [{ stream: 'stdout' as const, bytes: Buffer.from(tranche), after }]
        await writePieces(records, file, {
          known: progressOf(records, file),
          pieces,
          isRestart: true,
        })
      }
      // This has the size of the second run's output.
      if (other === 'edited') writeFileSync(file.target, other)
      const context = { terminal, client: () => ({ bytes: () => [Buffer.from('last')] }) }
      const tree = { files: [{ path: 'stdout', sizeBytes: 4 }] } as unknown as ResultTree
      await writeStreams(context as unknown as Context, one, tree)
      assert.equal(readFileSync(file.target, 'utf8').split(/\ngridnode: .* discarded\n/), [
        ...expected,
      ])
    },
  )

t("a discarded run's output is removed only from a file of its own", async (ctx) => {
  for (const [out, array, before, expected] of [
    ['%J.out', false, '', ['']],
    ['%J_%I.out', true, '', ['']],
    ['%J.out', true, '', ['run', '']],
    ['%J.out', false, 'other ', ['other run', '']],
    ['log', false, '', ['run', '']],
  ] as const) {
    const root = ctx.tmp()
    const terminal = { env: { HOME: root }, nowEpochMs: () => 0 } as unknown as Terminal
    const job = { job: 'a', number: 12, dialect: 'lsf' }
    const streams = { out, error: out, append: { out: true } }
    const record = { ...job, root, directory: root, streams, brought: [] } as unknown as JobRecord
    const row = { ...job, array, taskRows: [] } as unknown as BatchRow
    const [records, one] = [openRecords(terminal), { record, row, task: 1 }]
    records.put(record)
    const file = outputFilesOf(one)[0]!
    writeFileSync(file.target, before)
    const after = { tranche: 'first', bytes: 3, crc: 0 }
    const pieces = [{ stream: 'stdout' as const, bytes: Buffer.from('run'), after }]
    await writePieces(records, file, { known: undefined, pieces, isRestart: true })
    await markDiscardedRun(records, one)
    assert.equal(readFileSync(file.target, 'utf8').split(/\ngridnode: .*\n/), [...expected])
  }
})
