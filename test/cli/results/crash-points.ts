// Interrupts copy-back at successive writes, by a kill or a full disk, and checks that the next
// attempt completes it. The gate tests a sample of the points, and the full suite adds the others.

import { execFile, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { openRecords } from '../../../cli/results/records.ts'
import type { ResultTree } from '../../../protocol/api/batch.ts'
import { interceptWrites, interrupt } from '../../differential/interrupt.ts'
import { assert, suite, type Context, type Suite } from '../../harness.ts'
import { openUncheckedRig, put } from '../compat/batch/submit-rig.ts'
import { openEarlyRig } from './early-rig.ts'
import { buildMergeProgram, done, script, setup } from './merge-case.ts'
import { openMergeRig, recorded, sh, snapshot } from './merge-rig.ts'

/** The numbers of the writes to interrupt, counted from 1, if the sample has every `step`-th. */
type Points = (step: number) => readonly number[]

const allPoints = Array.from({ length: 1_000 }, (_, at) => at + 1)

/** The file needs its own process, because the suite replaces functions of node:fs. */
export function crashSuite(part: 'sample' | 'others'): void {
  const t = suite('interrupted copy-back')
  t.before(interceptWrites)
  const points: Points = (step) =>
    allPoints.filter((one) => (one % step === 1) === (part === 'sample'))
  for (const add of [mergeTests, appendTests, earlyCopyTests, outputTests]) add(t, points)
}

function mergeTests(t: Suite, points: Points): void {
  t('after kill -9, a second merge gives the same files and counts', async (ctx) => {
    const program = buildMergeProgram(ctx)
    const rig = openMergeRig(ctx.tmp())
    rig.send(setup)
    const [original, expected] = [snapshot(rig.work).split('\n'), await rig.run(script)]
    for (const point of points(7)) {
      sh(rig.base, 'rm -rf work home; cp -a sent work')
      const { signal, stdout, stderr } = spawnSync(process.execPath, [
        program,
        rig.base,
        `${point}`,
      ])
      assert.equal([point, await rig.merge(), snapshot(rig.work)], [point, done, expected])
      await rig.restore()
      const restored = snapshot(rig.work).split('\n')
      assert.equal([point, original.filter((line) => !restored.includes(line))], [point, []])
      if (signal === 'SIGKILL') continue
      assert.ok(point > 50, `only ${point} changes: ${String(stderr)}`)
      return assert.equal(JSON.parse(String(stdout)), done)
    }
    assert.ok(false, 'the merge never finished')
  })
}

function appendTests(t: Suite, points: Points): void {
  for (const kind of ['kill', 'full disk'] as const) {
    t(`after a ${kind} at a write, each byte is appended once`, async (ctx) => {
      for (const write of points(7)) {
        const rig = openMergeRig(ctx.tmp())
        rig.send('echo 0 >grown')
        const expected = await rig.run('seq 9 | tee -a grown >>new')
        const edit = (tree: ResultTree): ResultTree => ({
          ...tree,
          files: tree.files.map((one, at) =>
            one.path === 'new' ? recorded(tree).files[at]! : one,
          ),
        })
        const merge = async () => {
          await rig.merge(0, edit)
        }
        const wasInterrupted = await interrupt({ kind, write }, merge).catch(() => true)
        const { conflicts } = await rig.merge(0, edit)
        assert.equal([write, conflicts, snapshot(rig.work)], [write, [], expected])
        if (!wasInterrupted) return assert.ok(write > 10, `only ${write} writes`)
      }
      assert.ok(false, 'the merge never finished')
    })
  }
}

function earlyCopyTests(t: Suite, points: Points): void {
  for (const [kind, earlyNames] of [
    ['kill', 'final'],
    ['full disk', 'final'],
    ['full disk', 'provisional'],
  ] as const) {
    t(
      `[EARLY-2] a ${kind} at a write of ${earlyNames} names does not affect the merge`,
      async (ctx) => {
        for (const write of points(15)) {
          const rig = await openEarlyRig(ctx.tmp(), 'echo 0 | tee old.log >f', {
            record: { earlyNames },
          })
          const start = 'mkdir -p d; seq 9 | tee -a old.log >>d/new.log; echo $((1 - $(cat f))) >g'
          await rig.run(`${start}; echo 11 >f`)
          await rig.visit()
          const wasInterrupted = await interrupt({ kind, write }, async () => {
            await rig.visit()
            sh(join(rig.base, 'task0'), 'seq 9 >>old.log; echo 222 >f; rm g')
            await rig.visit()
          }).catch(() => true)
          rig.restartFollower()
          if (write % 2 === 0) await rig.visit(2)
          const expected = await rig.run('echo last >>old.log')
          assert.equal([write, await rig.merge()], [write, { ...done, deleted: 0, replaced: 2 }])
          assert.equal([write, snapshot(rig.work)], [write, expected])
          assert.equal([write, existsSync(rig.provisional)], [write, false])
          if (!wasInterrupted) return assert.ok(write > 30, `only ${write} writes`)
        }
        assert.ok(false, 'the visits never finished')
      },
    )
  }
}

function outputTests(t: Suite, points: Points): void {
  for (const [fault, name] of Object.entries({ kill: 'kill -9', full: 'a full disk' })) {
    t(`output and conflicts are written once after ${name}`, async (ctx) => {
      for (const point of points(3)) {
        if (!(await survives(ctx, fault, point - 1)))
          return assert.ok(point > 11, `only ${point} points`)
      }
      assert.ok(false, 'the command never finished')
    })
  }
}

/** Prefers the runner's build, which starts three times faster than the sources. */
function entryOfProgram(): string {
  const built = process.env['GRIDNODE_TEST_PROGRAM']
  return built
    ? join(built, '../../lib/main.js')
    : join(import.meta.dirname, '../../../cli/main.ts')
}

/** Returns false if the command has ended before the fault. */
async function survives(ctx: Context, fault: string, at: number): Promise<boolean> {
  const rig = await openUncheckedRig(ctx)
  put(rig, { o: 'earlier\n', both: 'sent' })
  await rig.call('lsf/bsub', '-o', 'o', '-eo', 'e', 'true')
  put(rig, { both: 'local' })
  rig.left = { o: 'earlier\n', both: 'task', stdout: 'out\n', stderr: 'err\n' }
  const preload = ['--import', join(import.meta.dirname, 'interrupt-writes.ts')]
  const main = entryOfProgram()
  const args = [...preload, main, 'compat', '--dir', rig.node.directory, '--as', 'slurm/squeue']
  const env = {
    ...rig.env,
    NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
    FAULT: fault,
    FAULT_AT: String(at),
  }
  const isInterrupted = await new Promise<boolean>((resolve) => {
    execFile(process.execPath, args, { env }, (error, _, err) =>
      resolve(error?.signal === 'SIGKILL' || err.includes('no space left')),
    )
  })
  await rig.call('slurm/squeue')
  const { whole, totals } = openRecords({ env: rig.env } as unknown as Terminal).get(rig.job().id)!
  const files = readdirSync(rig.cwd).toSorted()
  const texts = files.map((name) =>
    readFileSync(join(rig.cwd, name), 'utf8').replace(
      /gridnode: job \d+: \S*both .*\n.*fails with exit code 79/,
      'NOTE',
    ),
  )
  assert.equal(
    [at, whole, totals?.conflicts, texts],
    [at, true, 1, ['local', 'task', 'err\nNOTE\n', 'earlier\nout\n']],
  )
  return isInterrupted
}
