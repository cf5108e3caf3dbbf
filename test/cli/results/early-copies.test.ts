// Tests the early copies of running tasks and the delivery of files, without a daemon.
// tier: gate

import { spawnSync } from 'node:child_process'
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { deliveredFiles, recordDelivery } from '../../../cli/results/delivered-files.ts'
import { listingOf } from '../../../cli/results/rescan.ts'
import { openPathRules } from '../../../cli/submit/share/path-rules.ts'
import { readProgram } from '../../../node/system/program-file.ts'
import { literalScript } from '../../differential/case.ts'
import { interceptWrites, interrupt } from '../../differential/interrupt.ts'
import { jobDirectory, writeTree } from '../../differential/tree.ts'
import { createZone, zoneCommand } from '../../differential/zone.ts'
import { assert, sampled, suite } from '../../harness.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { openEarlyRig } from './early-rig.ts'
import { openMergeRig, sh, snapshot } from './merge-rig.ts'

const t = suite('early copies')
// This also gives the file its own process, which `interceptWrites` needs.
process.umask(0o022)
t.before(interceptWrites)

const clean = { notes: [], conflicts: [], unapplied: 0, deleted: 0, replaced: 0 }
const listed = (work: string): string =>
  sh(work, `find . -mindepth 1 ! -name '.gridnode-part-*' -printf '%P\\n' | sort | xargs`).trim()

t('[EARLY-2] a growing file is extended in place, and only its tail is sent', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo old >OUTCAR')
  const [local, remote] = [join(rig.work, 'OUTCAR'), join(rig.base, 'task0/OUTCAR')]
  for (const script of ['seq 9 >OUTCAR', 'seq 200000 >>OUTCAR']) {
    await rig.run(script)
    await rig.visit()
  }
  const [{ ino }, { bytes }] = [statSync(local), rig.cost]
  await rig.run('echo more >>OUTCAR')
  await rig.visit()
  assert.ok(readFileSync(local).equals(readFileSync(remote)))
  assert.equal([statSync(local).ino, rig.cost.bytes - bytes], [ino, 4_096 + 5])

  const expected = await rig.run('seq 2 300000 >OUTCAR')
  await rig.visit()
  assert.ok(readFileSync(local).equals(readFileSync(remote)))
  assert.equal([await rig.merge(), snapshot(rig.work)], [{ ...clean, replaced: 1 }, expected])
  await rig.restore()
  assert.equal(sh(rig.work, 'cat OUTCAR'), 'old\n')
})

t('[EARLY-1] only text files that results may write are copied', async (ctx) => {
  const setup = 'echo ignored >.gridnodeignore; echo 1 | tee edited removed >linked; mkdir ../else'
  const rig = await openEarlyRig(ctx.tmp(), setup)
  sh(rig.work, 'echo mine | tee edited >unsent; rm removed; ln -s ../else through')
  for (const round of [1, 2]) {
    await rig.run(`mkdir -p .git deep/er through; : >empty; printf '\\0%${round}s' >binary
      seq ${round}0 | tee good deep/er/good ignored edited removed unsent .hidden .git/index \\
        output through/f id_rsa >/dev/null; ln -sf good linked`)
    await rig.visit(2)
  }
  assert.equal(
    listed(rig.work),
    '.gridnodeignore deep deep/er deep/er/good edited good linked through unsent',
  )
  assert.equal(sh(rig.work, 'cat edited unsent linked; ls ../else'), 'mine\nmine\n1\n')
  assert.equal(sh(rig.work, 'stat -c %a good'), '600\n')
})

t('[EARLY-1] a file that is written once waits for the files before it', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), ':')
  await rig.run(`echo 1 >url; touch -d '1 second ago' url; head -c 9 /dev/zero >model; echo 0 >rc`)
  await rig.visit()
  assert.equal(listed(rig.work), '')
  await rig.visit(2)
  assert.equal(listed(rig.work), 'url')
})

t('[EARLY-1] a visit is bounded, and the owner learns of a file that is too large', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), ':')
  await rig.run('seq 9 >big')
  await rig.visit(2)
  await rig.run(
    'truncate -s 33M big; mkdir d{1..20}; for f in {1..90} d{1..20}/f; do echo >$f; done',
  )
  for (let round = 0; round < 5; round++) {
    const { requests } = rig.cost
    sh(rig.base, 'cd task0; for f in {1..90} d*/f; do echo >>$f; done')
    await rig.visit()
    assert.ok(rig.cost.requests - requests <= 48)
  }
  assert.equal(sh(rig.work, 'find . -type f | wc -l; wc -l <big'), '64\n9\n')
  assert.match(rig.records.takeNotes(), /^gridnode: job 7: \S+big is too large to be updated.*\n$/)
})

t('[EARLY-4] a discarded run leaves the very files that were there', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo 1 >state; ln state ../twin; mkdir out')
  const original = snapshot(rig.work)
  await rig.run('echo 22 | tee state out/a out/link >gone; mkdir -p new/er; echo 2 >new/er/b')
  await rig.visit(2)
  assert.equal(listed(rig.work), 'gone new new/er new/er/b out out/a out/link state')
  await rig.run('rm gone; ln -sf a out/link')
  await rig.visit()
  await rig.retract()
  assert.equal(listed(rig.work), 'new new/er new/er/b out out/a state')
  rig.endRun()
  await rig.retract()
  assert.equal([snapshot(rig.work), sh(rig.work, 'stat -c %h state')], [original, '2\n'])
})

t('[EARLY-4] nothing is written for a run that ends during a visit', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), ':')
  await rig.run('echo 1 >f')
  await rig.visit()
  const visit = rig.visit()
  rig.endRun()
  await visit
  assert.equal([rig.cost.bytes, listed(rig.work)], [2, ''])
})

t('[EARLY-4] a job that the daemon may start in place gets no early copies', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), ':', { record: { inPlace: 'at_home' } })
  await rig.run('echo 1 >f')
  await rig.visit(3)
  assert.equal(rig.cost.requests, 0)
})

t('[EARLY-4] an edited copy stays, with the earlier file and a message', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo sent >f')
  await rig.run('echo wrong >f')
  await rig.visit(2)
  sh(rig.work, 'echo mine >>f')
  await rig.run('echo more >>f')
  await rig.visit()
  rig.endRun()
  await rig.retract()
  assert.equal(sh(rig.work, 'ls -A; cat f*'), 'f\nf.gridnode-7\nwrong\nmine\nsent\n')
  assert.match(rig.notes().join('\n'), /sent is in \S+f.gridnode-7\n\S+ was changed here, and may/)
})

t('[EARLY-3] local edits of copies cause no doubled line and no false conflict', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo 0 >old.log')
  await rig.run('echo a | tee -a old.log new.log once again >removed')
  await rig.visit(2)
  sh(rig.work, 'echo local | tee -a old.log new.log once again; rm removed')
  await rig.run('echo b | tee -a old.log new.log again')
  const { conflicts, notes } = await rig.merge()
  assert.equal([conflicts.length, notes], [1, []])
  assert.equal(
    sh(rig.work, 'for f in $(ls -A); do echo $f $(cat $f); done'),
    'again a local\nagain.gridnode-7 a b\nnew.log a local b\nold.log 0 a local b\n' +
      'once a local\nremoved a\n',
  )
})

t('[EARLY-3] the copies of one task are not in the way of another', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo 0 >both; mkdir tmp', { tasks: 2 })
  const common = 'mkdir -m 750 out; echo $TASK | tee out/$TASK $TASK.log >>all.log'
  await rig.run(`${common}; echo first >both; echo 0 >tmp/f`, 0)
  await rig.run(`${common}; rmdir tmp`, 1)
  await rig.visit(2)
  assert.equal(listed(rig.work), '0.log 1.log both out out/0 out/1 tmp tmp/f')
  await rig.run('echo second >both', 1)
  assert.equal(await rig.merge(1), { ...clean, replaced: 1 })
  await rig.run('echo 0 | tee -a both tmp/f', 0)
  await rig.visit(2)
  assert.equal(listed(rig.work), '0.log 1.log all.log both out out/0 out/1')
  assert.equal(sh(rig.work, 'cat both; stat -c %a out'), 'second\n750\n')
})

t('[EARLY-3] restore undoes the copy of a running task, and it is not repeated', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo sent >f')
  await rig.run('echo changed >f')
  await rig.visit(2)
  assert.equal(await rig.restore(), [{ path: join(rig.work, 'f'), outcome: 'restored' }])
  const expected = await rig.run('echo again >>f')
  await rig.visit(2)
  assert.equal(sh(rig.work, 'cat f'), 'sent\n')
  assert.equal([await rig.merge(), snapshot(rig.work)], [{ ...clean, replaced: 1 }, expected])
})

t('[EARLY-5] only a new job without dependencies is sent early copies', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo sent >f; mkdir empty')
  const original = listingOf(await rig.list(rig.work))
  await rig.run('mkdir -p new/er; echo changed | tee f empty/g >new/er/h')
  await rig.visit(2)
  const { files } = listingOf(await rig.list(rig.work))
  assert.equal(files.map(([path]) => path).toSorted(), ['empty/g', 'f', 'new/er/h'])
  const dependent = await rig.list(rig.work, { omitsEarlyCopies: true })
  assert.equal(listingOf(dependent), original)
  assert.equal(listingOf(await rig.list(rig.work, {}, false)), original)
  const rules = openPathRules(rig.work, rig.context.terminal)
  assert.equal(
    ['new/er', 'empty'].map((one) => rules.isEarlyDirectory(join(rig.work, one))),
    [true, false],
  )
  const [chunk] = dependent.chunks.values()
  assert.equal(chunk?.kind === 'file' && readFileSync(chunk.path, 'utf8'), 'sent\n')
})

for (const kind of ['kill', 'full disk'] as const) {
  for (const end of ['merge', 'discard'] as const) {
    t(`[EARLY-2] a ${kind} at any write does not affect the ${end}`, async (ctx) => {
      const points = Array.from({ length: 500 }, (_, at) => at + 1)
      for (const write of sampled(points, 15)) {
        const rig = await openEarlyRig(ctx.tmp(), 'echo 0 | tee old.log >f')
        const original = snapshot(rig.work)
        const script = 'mkdir -p d; seq 9 | tee -a old.log >>d/new.log; echo $((1 - $(cat f))) >g'
        await rig.run(`${script}; echo 11 >f`)
        await rig.visit()
        const wasInterrupted = await interrupt({ kind, write }, async () => {
          await rig.visit()
          sh(join(rig.base, 'task0'), 'seq 9 >>old.log; echo 222 >f; rm g')
          await rig.visit()
          if (end === 'discard') rig.endRun()
          await rig.retract()
        }).catch(() => true)
        rig.restartFollower()
        if (write % 2 === 0) await rig.visit(2)
        if (end === 'discard') {
          rig.endRun()
          await rig.retract()
          assert.equal([write, snapshot(rig.work), rig.notes()], [write, original, []])
        } else {
          const expected = await rig.run('echo last >>old.log')
          assert.equal([write, await rig.merge()], [write, { ...clean, replaced: 2 }])
          assert.equal([write, snapshot(rig.work)], [write, expected])
        }
        if (!wasInterrupted) return assert.ok(write > 30, `only ${write} writes`)
      }
      assert.ok(false, 'the visits never finished')
    })
  }
}

t('[EARLY-3] generated tasks leave the same files with and without early copies', async (ctx) => {
  let copied = 0
  for (const one of sampled(
    Array.from({ length: 40 }, (_, at) => seed + at),
    5,
  )) {
    let count = 0
    const zone = createZone(seededRandom(one, 'early copies'), () => ++count, 6)
    const home = ctx.tmp()
    writeTree(home, new Map(zone.entries))
    const setup = `cp -a ${jobDirectory(home)}/. .`
    const [rig, plain] = [await openEarlyRig(ctx.tmp(), setup), openMergeRig(ctx.tmp())]
    plain.send(setup)
    const steps = [1, 2, 3].map(() => {
      const operations = [1, 2, 3, 4].map((id) => ({ id, command: zoneCommand(zone) }))
      return `set +e; exec >/dev/null 2>&1\n${literalScript({ tasks: 1, operations, exitCode: 0 })}`
    })
    for (const step of steps) {
      await Promise.all([rig.run(step), plain.run(step)])
      if (step !== steps.at(-1)) await rig.visit(2)
    }
    if (rig.cost.bytes > 0) copied++
    const outcomeOf = async ({ merge, work }: typeof plain): Promise<string> =>
      `seed ${one}\n${JSON.stringify(await merge()).replaceAll(work, '')}\n${snapshot(work)}`
    assert.equal(await outcomeOf(rig), await outcomeOf(plain))
  }
  assert.ok(copied > 3, `only ${copied} tasks had early copies`)
})

t('[EARLY-6] a delivered file counts as sent, in the run that has received it', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo 0 | tee edited changed >foreign')
  const { terminal } = rig.context
  sh(rig.work, 'echo 1 | tee STOPCAR edited >changed')
  for (const path of ['STOPCAR', 'edited', 'changed', 'foreign']) {
    await recordDelivery(terminal, rig.delivery, { path, content: Buffer.from('1\n'), mode: 0o644 })
  }
  sh(rig.work, 'echo 2 >edited')
  await rig.run('echo 1 | tee edited >foreign; echo 3 >changed')
  assert.equal(deliveredFiles(terminal, { ...rig.delivery.run, tranche: 'second' }), [])
  const outcome = await rig.merge(0, undefined, deliveredFiles(terminal, rig.delivery.run))
  assert.equal(outcome, { ...clean, deleted: 1, replaced: 2 })
  assert.equal(sh(rig.work, 'grep . *'), 'changed:3\nedited:2\nforeign:1\n')
  await rig.restore()
  assert.equal(sh(rig.work, 'grep . * | sort -f'), 'changed:1\nedited:2\nforeign:0\nSTOPCAR:1\n')
})

t('[EARLY-6] a delivery is complete, and stays in the directory of the task', (ctx) => {
  const program = readProgram('../../../cli/commands/jobs/put.sh', import.meta.url)
  const base = ctx.tmp()
  sh(base, 'mkdir -p task/d task2; echo 0 >task2/f; ln -s ../task2 task/out; ln -s out/f task/link')
  const put = (directory: string, name: string, size = '2'): string => {
    const args = ['-c', program, 'put', directory, name, size, '640', '.part']
    const { status, stdout } = spawnSync('sh', args, { cwd: join(base, 'task'), input: '1\n' })
    return `${status} ${String(stdout)}`
  }
  const stored = '0 .part complete\n.part stored\n'
  assert.equal([put('d', '-f'), put('.', 'link')], [stored, stored])
  assert.match(put('out', 'f'), /^1 a link leads out/)
  assert.match(put('none', 'f'), /^1 its directory does not exist/)
  assert.match(put('.', 'd'), /^1 it is a directory/)
  assert.match(put('.', 'short', '3'), /^1 the transfer was interrupted/)
  assert.equal(
    sh(base, `find . -type f -printf '%P %m ' -exec cat {} \\; | sort`),
    'task/d/-f 640 1\ntask/link 640 1\ntask2/f 644 0\n',
  )
})
