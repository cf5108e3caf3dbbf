// Tests the early copies of running tasks and the delivery of files, without a daemon.

import { spawnSync } from 'node:child_process'
import {
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readFileSync,
  statSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { migrateUserState } from '../../../cli/migrations/migrate.ts'
import { deliveredFiles, recordDelivery } from '../../../cli/results/delivered-files.ts'
import { openRecords } from '../../../cli/results/records.ts'
import { versionOfBytes, writeEarlyState } from '../../../cli/submit/share/early-copies.ts'
import { readProgram } from '../../../node/system/program-file.ts'
import { literalScript } from '../../differential/case.ts'
import { jobDirectory, writeTree } from '../../differential/tree.ts'
import { createZone, zoneCommand } from '../../differential/zone.ts'
import { assert, suite } from '../../harness.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { openEarlyRig } from './early-rig.ts'
import { job, openMergeRig, sh, snapshot } from './merge-rig.ts'

const t = suite('early copies')

const clean = { notes: [], conflicts: [], unapplied: 0, deleted: 0, replaced: 0 }
const listed = (work: string): string =>
  sh(work, `find . -mindepth 1 ! -name '.gridnode-part-*' -printf '%P\\n' | sort | xargs`).trim()

t('[EARLY-2] a growing file is extended in place, and only its tail is sent', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo old >OUTCAR')
  const [local, remote] = [join(rig.provisional, 'OUTCAR'), join(rig.base, 'task0/OUTCAR')]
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
  assert.equal(sh(rig.work, 'cat OUTCAR'), 'old\n')
  assert.equal([await rig.merge(), snapshot(rig.work)], [{ ...clean, replaced: 1 }, expected])
  assert.ok(!existsSync(rig.provisional))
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
    listed(rig.provisional),
    'deep deep/er deep/er/good edited good removed through through/f unsent',
  )
  assert.equal(listed(rig.work), '.gridnodeignore edited linked through unsent')
  assert.equal(sh(rig.provisional, 'stat -c %a . good'), '700\n600\n')
})

t('[EARLY-1] a file that is written once is copied after a minute', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), ':')
  await rig.run(`echo 1 >url; touch -d '1 second ago' url; head -c 9 /dev/zero >model; echo 0 >rc`)
  await rig.visit()
  assert.ok(!existsSync(rig.provisional))
  await rig.visit(2)
  assert.equal([listed(rig.provisional), listed(rig.work)], ['rc url', ''])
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
  assert.equal(sh(rig.provisional, 'find . -type f | wc -l; wc -l <big'), '64\n9\n')
  assert.match(rig.records.takeNotes(), /^gridnode: job 7: \S+big is too large to be updated.*\n$/)
  rig.records.addNotes('job', 'half a li')
  assert.equal(rig.records.takeNotes(), 'half a li\n')
})

t('[EARLY-2] the output file names the provisional files until the task ends', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), ':')
  await rig.startOutput()
  for (const line of [1, 2]) {
    await rig.run(`echo ${line} >>f`)
    await rig.visit(2)
  }
  const line = `gridnode: until this job ends, its changed files are in ${rig.provisional}\n`
  assert.equal(sh(rig.work, 'cat output'), line)
  await rig.finishOutput()
  assert.equal(sh(rig.work, 'cat output'), '')
})

t('[EARLY-2] provisional files follow deletions and changes of type', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), ':', { tasks: 2 })
  await rig.run('mkdir d; echo 1 | tee gone f >d/f', 0)
  await rig.run('echo 1 >f', 1)
  await rig.visit(2)
  assert.equal(listed(rig.provisional), '0 0/d 0/d/f 0/f 0/gone 1 1/f')
  await rig.run('rm -r gone f d; mkdir f; echo 2 | tee d >f/g', 0)
  await rig.visit(3)
  assert.equal(listed(rig.provisional), '0 0/d 0/f 0/f/g 1 1/f')
  await rig.merge(0)
  assert.equal(listed(rig.provisional), '1 1/f')
})

t('[EARLY-4] a discarded run does not touch the equal results of a later one', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo start >state')
  const original = snapshot(rig.work)
  const script = 'echo done >state; mkdir -p new/er; echo 2 | tee a >new/er/b'
  const expected = await rig.run(script)
  await rig.visit(2)
  assert.equal(listed(rig.provisional), 'a new new/er new/er/b state')
  assert.equal(snapshot(rig.work), original)
  sh(rig.work, script)
  rig.endRun()
  await rig.closeOutdated()
  assert.equal([await rig.discard(), snapshot(rig.work)], [[], expected])
  assert.ok(!existsSync(rig.provisional))
})

t('[EARLY-4] nothing is written for a run that ends during a visit', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), ':')
  await rig.run('echo 1 >f')
  await rig.visit()
  const visit = rig.visit()
  rig.endRun()
  await visit
  assert.equal([rig.cost.bytes, existsSync(rig.provisional)], [2, false])
})

const finalNames = { record: { earlyNames: 'final' } } as const

t('[EARLY-5] final names take only paths that are as they were sent', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo 1 | tee edited removed same >all.log', finalNames)
  sh(rig.work, 'echo mine | tee edited >unsent; rm removed; ln -s .. through')
  const descriptor = openSync(join(rig.work, 'all.log'), 'a')
  for (const round of [1, 2]) {
    await rig.run(`mkdir -p d through; echo ${round} >>all.log
      seq ${round}0 | tee d/new same edited removed unsent >through/f`)
    await rig.visit()
  }
  assert.equal(listed(rig.work), 'all.log d d/new edited same through unsent')
  assert.equal(
    sh(rig.work, 'cat edited unsent; wc -l <same; stat -c %a d/new'),
    'mine\nmine\n20\n600\n',
  )
  writeSync(descriptor, 'local\n')
  await rig.run('echo 3 >>all.log')
  await rig.visit()
  await rig.merge()
  writeSync(descriptor, 'later\n')
  closeSync(descriptor)
  assert.equal(sh(rig.work, 'xargs <all.log; stat -c %a d/new'), '1 1 2 local 3 later\n644\n')
})

t(
  '[EARLY-5] under final names, a file that is written once waits for those before it',
  async (ctx) => {
    const rig = await openEarlyRig(ctx.tmp(), ':', finalNames)
    await rig.run(
      `echo 1 >url; touch -d '1 second ago' url; head -c 9 /dev/zero >model; echo 0 >rc`,
    )
    await rig.visit(3)
    assert.equal(listed(rig.work), 'url')
  },
)

t('[EARLY-4] files under final names stay if their run is lost', async (ctx) => {
  const rig = await openEarlyRig(ctx.tmp(), 'echo start >state', finalNames)
  await rig.run('echo done | tee state >gone')
  await rig.visit(2)
  await rig.run('rm gone')
  await rig.visit()
  rig.endRun()
  await rig.closeOutdated()
  assert.equal([(await rig.discard()).length, sh(rig.work, 'cat gone state')], [2, 'done\ndone\n'])
  await rig.restore()
  assert.equal(sh(rig.work, 'cat state'), 'start\n')
})

t('[EARLY-4] the temporary file of an interrupted copy is removed with its run', async (ctx) => {
  for (const ending of ['merge', 'discard'] as const) {
    const rig = await openEarlyRig(ctx.tmp(), ':', finalNames)
    await rig.run('mkdir d; echo 1 >d/f')
    await rig.visit(2)
    sh(rig.work, `echo >d/.gridnode-part-${job}-0.early`)
    await rig[ending]()
    assert.equal(sh(rig.work, 'ls -A d'), 'f\n')
  }
})

/** Leaves the copies and the state that version 0.5.0 leaves for a running task. */
async function withMigratedCopies(base: string) {
  const record = { earlyNames: undefined, earlyCopies: { redirections: '' } } as object
  const rig = await openEarlyRig(base, 'echo start >state; echo 0 >old.log', { record })
  const script = 'echo done >state; echo a >>old.log; mkdir d; echo 1 | tee temporary >d/new'
  await rig.run(script)
  const versionOf = (path: string) => versionOfBytes(readFileSync(join(rig.work, path)))
  const before = new Map(
    ['state', 'old.log'].map((path) => {
      const backup = join(rig.work, `.gridnode-part-${job}-0-sent-${path}`)
      copyFileSync(join(rig.work, path), backup)
      return [path, { ...versionOf(path), backup }]
    }),
  )
  sh(rig.work, `${script}; chmod 600 temporary d/new`)
  const files = ['state', 'old.log', 'temporary', 'd/new'].map((path) => ({
    path,
    location: join(rig.work, path),
    mode: before.has(path) ? 0o644 : 0o600,
    ...(before.has(path) && { before: before.get(path)! }),
    written: versionOf(path),
  }))
  const directories = [{ path: 'd', location: join(rig.work, 'd'), mode: 0o755 }]
  const state = { job, task: 0, tranche: 'first', files, directories, notes: [] }
  writeEarlyState(rig.context.terminal, state)
  await migrateUserState(rig.context.terminal)
  return rig
}

t('[EARLY-3] the results complete the copies that version 0.5.0 has left', async (ctx) => {
  const rig = await withMigratedCopies(ctx.tmp())
  await rig.run('echo b >>old.log; rm temporary')
  sh(rig.work, 'echo local >>old.log')
  assert.equal(await rig.merge(), { ...clean, replaced: 2 })
  assert.match(
    openRecords(rig.context.terminal).takeNotes(),
    /state from before the run is in \S+state.gridnode-7\n.*old.log/,
  )
  assert.equal(
    sh(rig.work, 'for f in $(find . -type f | sort); do echo $f $(stat -c %a $f; cat $f); done'),
    './d/new 644 1\n./old.log 644 0 a local b\n./old.log.gridnode-7 644 0\n./state 644 done\n' +
      './state.gridnode-7 644 start\n',
  )
})

t('[EARLY-4] the copies of version 0.5.0 stay if their run is discarded', async (ctx) => {
  const rig = await withMigratedCopies(ctx.tmp())
  rig.endRun()
  await rig.closeOutdated()
  const notes = await rig.discard()
  assert.equal([await rig.discard(), notes.length], [notes, 4])
  assert.match(notes.at(-1)!, /d\/new was written by a run whose results were not applied$/)
  assert.equal(sh(rig.work, 'cat state old.log temporary d/new'), 'done\n0\na\n1\n1\n')
  await rig.restore()
  assert.equal(sh(rig.work, 'cat state old.log'), 'start\n0\n')
})

t('[EARLY-3] generated tasks leave the same files with and without early copies', async (ctx) => {
  let copied = 0
  for (let one = seed; one < seed + 10; one++) {
    let count = 0
    const zone = createZone(seededRandom(one, 'early copies'), () => ++count, 6)
    const home = ctx.tmp()
    writeTree(home, new Map(zone.entries))
    const setup = `cp -a ${jobDirectory(home)}/. .`
    const [rig, plain] = [await openEarlyRig(ctx.tmp(), setup, finalNames), openMergeRig(ctx.tmp())]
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
