// Tests the loops of the overflow service against a real Slurm in several configurations. The test
// acts as the agent, and its jobs as proxies; test/campus/overflow/ has the real ones.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  grantOf,
  readIndex,
  readReply,
  readSubmission,
  writeChange,
} from '../../../cli/agent/overflow/spool.ts'
import { enrolledFile } from '../../../node/overflow/service/opt-in.ts'
import { nameOf, setPartitions } from '../../../node/overflow/service/slurm.ts'
import { openRecords } from '../../../node/overflow/service/state.ts'
import { readStatus } from '../../../node/overflow/service/status.ts'
import { exclusivityOf } from '../../../node/overflow/slurm-job.ts'
import { fieldsSuffix } from '../../../node/overflow/spool.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { overlappingSuite } from '../../overlap.ts'
import { slurmPath } from '../debian/slurm-installation.ts'
import { openRig, withLimits } from './admission-rig.ts'

const t = overlappingSuite('admission on Slurm', 4)

const shared = 'OverSubscribe=FORCE:500'

t(
  '[ADMIT-1] [ADMIT-2] waiting jobs are listed with their arguments, and arrays in part',
  async (ctx) => {
    const { sh, submit, listed, forward, spoolOf, paths, blocker } = await openRig(ctx, [
      'FirstJobId=4711',
    ])
    const script = join(paths.state, 'job.sh')
    writeFileSync(script, '#!/bin/sh\nexec sleep 1h\n')
    const sbatch = (options: string, args: string) =>
      sh(`COLOR='a=b' sbatch --parsable -o /dev/null ${options} ${script} ${args}`)
    for (const options of ['-H', '-b now+900', `-d afterok:${blocker}`, '-p main'])
      await submit(`-p grid ${options}`)
    const ids = [
      await sbatch('-p grid -N 2', `'' 'two words'`),
      await sbatch(`-p main,grid -i ${script}`, 'other'),
    ]
    const [array, limited] = [
      await sbatch('-p main,grid -a 1-200', 'x'),
      await submit('-p grid -a 11-19%2'),
    ]
    const all = []
    for (const name of [...ids, `${array}_1`, `${limited}_11`])
      all.push(readSubmission(spoolOf(), (await listed(name)).key)!)
    assert.equal(
      all.map(({ saved, fields, hasHome }) => [saved?.args, fields.NumNodes, hasHome]),
      [
        [['', 'two words'], '2', false],
        [['other'], '1', true],
        [['x'], '1', true],
        [[], '1', false],
      ],
    )
    const { variables, script: text } = all[2]!.saved!
    assert.ok(['COLOR=a=b', 'SLURM_ARRAY_TASK_COUNT=200'].every((one) => variables.includes(one)))
    assert.equal(atob(text), '#!/bin/sh\nexec sleep 1h\n')
    const tasks = () =>
      readIndex(spoolOf())
        .map(({ task }) => task)
        .toSorted()
        .join()
    assert.equal(tasks(), ',,1,11')
    await forward(`${limited}_11`)
    await forward(`${array}_1`)
    for (const name of [`${array}_6`, `${limited}_12`]) await listed(name)
    assert.equal(tasks(), ',,12,2,3,4,5,6')
  },
)

t(
  '[ADMIT-3] a job whose proxy does not start keeps its age, and an unmoved one returns',
  async (ctx) => {
    const { sh, submit, listed, request, job } = await openRig(ctx)
    const direct = await submit('-t 5 -p main,grid-proxy')
    await eventually(async () => (await job(direct)).partitions.join() === 'main')
    assert.match((await job(direct)).comment, /returned: Slurm started it on a proxy node/)
    const id = await submit('-t 5 -p main,grid')
    await listed(id)
    const { accrued, priority, partitions } = await job(id)
    await sh('scontrol update node=g1,g2 State=DRAIN Reason=repair')
    assert.equal([await request(id, 'move'), (await job(id)).partitions], ['', ['grid-proxy']])
    assert.equal(await request(id, 'back'), '')
    const after = await job(id)
    assert.equal(
      [after.accrued, after.priority, after.partitions.toSorted(), after.restarts],
      [accrued, priority, partitions.toSorted(), 0],
    )
  },
)

t('[ADMIT-3] a job that has preempted another runs at home', async (ctx) => {
  const { sh, submit, listed, request, runs, job } = await openRig(ctx, [
    'PreemptType=preempt/partition_prio',
    'PreemptMode=CANCEL',
    'KillWait=1',
  ])
  await sh('scontrol create PartitionName=low Nodes=n2 PriorityTier=0 GraceTime=40')
  await runs(
    await sh(`sbatch --parsable -o /dev/null -p low -c 32 --wrap 'trap "" TERM; sleep 900'`),
  )
  const id = await submit('-t 5 -c 32 -p wide,grid')
  await listed(id)
  assert.match(await request(id, 'move'), /preempting/)
  await runs(id)
  assert.equal((await job(id)).partitions[0], 'wide')
})

for (const [name, configuration] of Object.entries({
  basic: ['PriorityType=priority/basic'],
  age: [
    'PriorityType=priority/multifactor',
    'PriorityWeightAge=3600000',
    'PriorityMaxAge=60',
    'PriorityCalcPeriod=1',
    withLimits,
  ],
  // Without slurmdbd, the weight has no effect.
  equal: ['PriorityType=priority/multifactor', 'PriorityWeightAge=3600000'],
})) {
  t(
    `[ADMIT-4] a returned job starts between the earlier and the later job (${name})`,
    async (ctx) => {
      const { submit, forward, sendBack, runs, sh, job, blocker, stop, start } = await openRig(
        ctx,
        configuration,
      )
      const ids: string[] = []
      for (const partitions of ['main', 'main,grid', 'main']) {
        const id = await submit(`-t 30 -p ${partitions}`)
        const { submitted } = await job(id)
        await eventually(() => Date.now() / 1_000 > submitted + 4)
        ids.push(id)
      }
      const [earlier = '', returned = '', later = ''] = ids
      await forward(returned)
      await stop()
      start()
      await sendBack(returned)
      await eventually(async () => (await job(returned)).isReady)
      const isRestored = async () => (await job(returned)).nice < 0
      if (name !== 'equal') await eventually(isRestored)
      // Slurm computes the ages once in each PriorityCalcPeriod.
      if (name === 'age') {
        const { priority } = await job(later)
        await eventually(async () => (await job(later)).priority > priority)
      }
      await sh(`scancel ${blocker}`)
      await runs(earlier)
      await eventually(isRestored)
      await sh(`scancel ${earlier}`)
      await runs(returned)
      assert.equal((await job(later)).state, 'PENDING')
      await eventually(async () => (await job(returned)).nice === 0)
    },
  )
}

t('[ADMIT-5] only the limit of a proxy is extended, and only while it is one', async (ctx) => {
  const { submit, forward, sendBack, job, blocker, stop, start } = await openRig(ctx)
  const task = `${await submit('-p grid -t 30 -a 5')}_5`
  const own = await forward(task)
  const hasLimit = (minutes: number) =>
    eventually(async () => (await job(task)).limitMinutes === minutes)
  mkdirSync(join(own, '..', blocker))
  for (const directory of [join(own, '..', blocker), own])
    writeFileSync(join(directory, 'limit'), '45\n')
  await hasLimit(45)
  await stop()
  start()
  writeFileSync(join(own, 'limit'), '99999\n')
  await hasLimit(1_470)
  assert.equal((await job(blocker)).limitMinutes, 30)
  await sendBack(task)
  await hasLimit(30)
})

t('[ADMIT-7] automatic overflow edits no job, and a return stops its array', async (ctx) => {
  const { sh, submit, forward, sendBack, listed, job, paths, spoolOf } = await openRig(ctx)
  writeFileSync(enrolledFile(paths.state), JSON.stringify({ users: [], accounts: ['physics'] }))
  for (const options of ['-A law', '--no-requeue', '-w n1', '--exclusive', '-H'])
    await submit(`-A physics ${options}`)
  const array = await submit('-A physics -a 1-9')
  // The first task would keep the others at home by itself.
  await sh(`scontrol hold ${array}_1`)
  const task = `${array}_2`
  await forward(task)
  await sendBack(task)
  const other = await submit('-A physics')
  const { id, key } = await listed(other)
  assert.equal(
    readIndex(spoolOf()).map((one) => one.id),
    [id],
  )
  assert.equal(
    [(await job(other)).partitions, readSubmission(spoolOf(), key)!.fields.TimeLimit],
    [['main'], '30:00'],
  )
})

t('[ADMIT-7] a move exempts a job from no limit or access rule of a partition', async (ctx) => {
  const { sh, forward, sendBack, runs, job, paths, request, stop, start } = await openRig(ctx)
  // An unprivileged account with a home directory, in which the service looks for its choice.
  const asOwner = 'setpriv --reuid=daemon --regid=daemon --clear-groups'
  if (process.getuid!() !== 0) ctx.skip('needs root')
  writeFileSync(enrolledFile(paths.state), JSON.stringify({ users: ['daemon'], accounts: [] }))
  const submit = (partitions: string) =>
    sh(`${asOwner} sbatch --parsable -D / -o /dev/null -p ${partitions} --wrap 'exec sleep 1h'`)
  await sh('scontrol create PartitionName=debug Nodes=n1 MaxTime=2')
  const [both, single] = [await submit('main,debug'), await submit('main')]
  await forward(both)
  await sendBack(both)
  await forward(single)
  await sendBack(single)
  assert.equal((await job(single)).limitMinutes, 30)
  await sh('scontrol update PartitionName=main State=DOWN')
  await sh('scontrol update PartitionName=debug Nodes=n2')
  await runs(both)
  assert.equal((await job(both)).limitMinutes, 2)
  await eventually(() => sh(`${asOwner} scontrol update job ${single} Partition=debug; echo done`))
  await runs(single)
  assert.equal((await job(single)).limitMinutes, 2)

  await stop()
  await sh('scontrol update PartitionName=main State=UP')
  const barred = await submit('main,grid')
  await sh('scontrol update PartitionName=grid AllowGroups=root')
  start()
  await eventually(async () => (await job(barred)).comment.includes('you may not use grid'))
  assert.match(await request(barred, 'move'), /no such forwarded job/)
})

t('[ADMIT-14] a job that was edited since it was listed is not moved', async (ctx) => {
  const { sh, submit, request, job, forward, reaches, market, blocker } = await openRig(ctx)
  const edits = [
    'Partition=main',
    'Priority=0',
    `Dependency=afterok:${blocker}`,
    'StartTime=now+1hour',
    'Comment="gridnode: returned"',
  ]
  const ids = await Promise.all(edits.map(() => submit('-t 5 -p main,grid')))
  const kept = await submit('-t 5 -p main,grid')
  // The service's comment must not cross the edit of one.
  for (const id of [...ids, kept])
    await eventually(async () => (await job(id)).comment.endsWith('examining its files'))
  // Without the daemon, the list is not renewed.
  market.freeCores = () => Promise.reject(new Error('down'))
  await reaches('no_daemon')
  for (const [at, id] of ids.entries()) {
    await eventually(() => sh(`scontrol update job ${id} ${edits[at]}; echo done`))
    assert.match(await request(id, 'move'), /has been changed|no longer waits for cores/)
    assert.ok((await job(id)).partitions.includes('main'))
  }

  await forward(kept)
  for (const own of ['v1', 'v2']) {
    await sh(`scontrol update job ${kept} Comment=${own}`)
    await request(kept, 'comment running')
    assert.equal((await job(kept)).comment, `${own}; gridnode: running`)
  }
})

t('[ADMIT-14] a job whose account is no longer enrolled is not moved', async (ctx) => {
  const { submit, request, listed, reaches, market, paths } = await openRig(ctx)
  const enroll = (...accounts: string[]) =>
    writeFileSync(enrolledFile(paths.state), JSON.stringify({ users: [], accounts }))
  enroll('physics')
  const [automatic, { freeCores }] = [await submit('-t 5 -A physics'), market]
  let reply = ''
  // The job is listed only while Slurm estimates a late start, so the last list may lack it.
  await eventually(async () => {
    enroll('physics')
    market.freeCores = freeCores
    await reaches('full')
    await listed(automatic)
    market.freeCores = () => Promise.reject(new Error('down'))
    await reaches('no_daemon')
    enroll()
    reply = await request(automatic, 'move')
    return !reply.includes('no such forwarded job')
  })
  assert.match(reply, /no longer on/)
})

t('[ADMIT-20] tasks share their commands, and one that has started at home stays', async (ctx) => {
  const { sh, submit, listed, job, runs, spoolOf, paths } = await openRig(ctx)
  const array = await submit('-t 5 -p main,grid -a 0-4')
  await sh(`scontrol hold ${array}_0`)
  const names = [1, 2, 3, 4].map((task) => `${array}_${task}`)
  const ids = await Promise.all(names.map(async (name) => (await listed(name)).id))
  // Task 1 starts between the service's query and its update.
  const logged = `#!/bin/sh
PATH=${slurmPath}
echo "\${0##*/} $*" >>${paths.run}/commands
case "$*" in *_?1-2?*Partition=grid-proxy*)
  until scontrol update JobId=${array}_1 Partition=wide; do sleep 0.1; done
  until squeue -h -t R -j ${array}_1 | grep -q .; do sleep 0.2; done
esac
exec "\${0##*/}" "$@"`
  for (const name of ['scontrol', 'squeue'])
    writeFileSync(join(paths.run, name), logged, { mode: 0o755 })
  const request = async (change: string, own: readonly number[]) => {
    for (const id of own) writeChange(spoolOf(), id, change)
    await eventually(() => own.every((id) => readReply(spoolOf(), id) !== undefined))
    return own.map((id) => readReply(spoolOf(), id) === '')
  }
  assert.equal(await request('move', ids.slice(2)), [true, true])
  await Promise.all(names.slice(2).map(runs))
  assert.equal(await request('comment running', ids.slice(2)), [true, true])
  const commands = readFileSync(join(paths.run, 'commands'), 'utf8')
  // Without slurmdbd, Slurm refuses a move at random, and each task then has its own.
  assert.equal(
    [
      /JobId=(\S+) Partition=/.exec(commands)?.[1],
      commands.match(/JobId=\S+(?= Comment=gridnode: running)/g),
    ],
    [`${array}_[3-4]`, [`JobId=${array}_[3-4]`]],
  )
  assert.equal(commands.match(/^squeue .*--user=/gm)?.length, 2)

  assert.equal(await request('move', ids.slice(0, 2)), [false, true])
  await runs(names[1]!)
  const all = await Promise.all(names.map(job))
  assert.equal(
    all.map(({ partitions, restarts }) => `${partitions[0]} ${restarts}`),
    ['wide 0', 'grid-proxy 0', 'grid-proxy 0', 'grid-proxy 0'],
  )
  await eventually(() => ids.filter((id) => grantOf(spoolOf(), id)).join() === ids.slice(1).join())
})

t(
  '[ADMIT-15] a job loses its grant if it is held, or taken from the proxy partition',
  async (ctx) => {
    const { sh, submit, forward, listed, request, job, spoolOf } = await openRig(ctx)
    const isRevoked = (id: string) => eventually(() => !grantOf(spoolOf(), Number(id)))
    const ids = await Promise.all([0, 1, 2, 3].map(() => submit('-t 5 -p main,grid')))
    const [held = '', special = '', requeued = '', taken = ''] = ids
    await Promise.all([held, special, requeued].map(forward))
    await sh(`scontrol requeue ${requeued}; scontrol requeuehold ${held}
    scontrol requeuehold State=SpecialExit ${special}`)
    for (const id of [held, special]) {
      await isRevoked(id)
      await eventually(async () => (await job(id)).partitions.toSorted().join() === 'grid,main')
      assert.match((await job(id)).comment, /it was held/)
      assert.equal((await job(id)).priority, 0)
    }
    assert.ok(grantOf(spoolOf(), Number(requeued)))

    await sh('scontrol update node=g1,g2 State=DRAIN Reason=repair')
    await listed(taken)
    assert.equal(await request(taken, 'move'), '')
    await eventually(() => sh(`scontrol update job ${taken} Partition=main; echo done`))
    await isRevoked(taken)
    assert.equal((await job(taken)).partitions, ['main'])
  },
)

t('[ADMIT-16] each run is billed by its partition', async (ctx) => {
  const { sh, submit, forward, sendBack, runs, job, log, blocker } = await openRig(
    ctx,
    [withLimits],
    shared,
  )
  const isBilled = (id: string, expected: string) =>
    eventually(async () => {
      const resources = await sh(`squeue -h -t R -j ${id} -O tres-alloc:`)
      return resources !== '' && (/billing=(\d+)/.exec(resources)?.[1] ?? '') === expected
    })
  const restart = async (id: string, partitions: string) => {
    const retried = (line: string) => eventually(() => sh(`${line}; echo done`))
    await retried(`scontrol requeue ${id}`)
    await retried(`scontrol update job ${id} Partition=${partitions}`)
    await eventually(async () => (await job(id)).state === 'PENDING')
    // slurmd rejects a launch in the second in which it has revoked the job's credential.
    await retried(`scontrol update job ${id} StartTime=now+2`)
  }
  await sh('scontrol update PartitionName=main TRESBillingWeights=CPU=5')
  await sh('scontrol create PartitionName=free Nodes=n2 TRESBillingWeights=CPU=0')
  const [free, moved] = [await submit('-t 30 -p free'), await submit('-t 5 -p main,grid')]
  const returned = `${await submit('-t 5 -p main,grid -a 3')}_3`
  await runs(free)
  await restart(free, 'free')
  await Promise.all([moved, returned].map(forward))
  await sendBack(returned)
  await sh(`scontrol update job ${returned} ReqNodeList=n1; scancel ${blocker}`)
  await isBilled(returned, '5')
  await restart(moved, 'wide')
  await isBilled(moved, '1')
  await restart(moved, 'grid')
  await forward(moved)
  await isBilled(moved, '')
  await runs(free)
  await eventually(() => log.filter((line) => line.includes('resized')).length >= 3)
  assert.equal(
    log.flatMap((line) => /^job (\S+): resized/.exec(line)?.[1] ?? []),
    [returned, moved, moved],
  )
})

t('[ADMIT-16] the status names a job that cannot be resized', async (ctx) => {
  const { sh, submit, forward, sendBack, paths, blocker } = await openRig(ctx, [
    withLimits,
    'SchedulerParameters=disable_job_shrink',
  ])
  const id = await submit('-t 5 -p main,grid')
  await forward(id)
  await sendBack(id)
  await sh(`scancel ${blocker}`)
  const expected = `billing of jobs: ${id}: SchedulerParameters has disable_job_shrink`
  await eventually(() => readStatus(paths.run).problems.join().includes(expected))
})

t('[ADMIT-17] a job keeps its kind of sharing across oversubscribed proxy nodes', async (ctx) => {
  const { settings, ...rig } = await openRig(ctx, [], shared)
  const { sh, submit, forward, request, listed, job, paths, spoolOf, stop, start } = rig
  await sh('scontrol create PartitionName=open Nodes=n1 OverSubscribe=YES:2 State=DOWN')
  const ids = []
  for (const options of [
    '--exclusive',
    '--exclusive',
    '--exclusive',
    '',
    '-p open,grid',
    '-p open,grid -s',
  ])
    ids.push(await submit(`-t 5 -p main,grid ${options}`))
  await Promise.all(ids.map(forward))
  const late = await submit('-t 5 -p main,grid --exclusive')
  await forward(late)
  // The first restore of each job times out.
  const flaky = `#!/bin/sh
case "$*" in *OverSubscribe=NO*) if mkdir "$0 $*" 2>/dev/null; then
  echo 'Socket timed out on send/recv operation' >&2; exit 1
fi; esac
PATH=${slurmPath} exec scontrol "$@"`
  writeFileSync(join(paths.run, 'scontrol'), flaky, { mode: 0o755 })
  const fields = (id: string): unknown =>
    JSON.parse(readFileSync(join(paths.run, 'recorded', id + fieldsSuffix), 'utf8'))
  assert.equal(
    ids.slice(2, 4).map(fields),
    ['NODE', 'NO'].map((Exclusive) => ({ Exclusive, NumNodes: '1' })),
  )
  const shown = []
  for (const id of ids.slice(2)) assert.equal(await request(id, 'retry lost'), '')
  for (const id of ids.slice(2))
    await eventually(async () => !(await job(id)).partitions.includes('grid-proxy'))
  for (const id of [ids[2]!, ids[4]!])
    await eventually(async () => !(await job(id)).isOversubscribed)
  // This skips the two minutes for which a requeued job is not listed.
  await stop()
  const records = openRecords({ paths, log: console.error })
  records.pauses.clear()
  // This one is recorded as moved back, and still has its mark.
  await sh(`scontrol requeue ${late}`)
  await eventually(async () => (await job(late)).state === 'PENDING')
  await setPartitions(settings, await job(late), ['main'])
  assert.ok((await job(late)).isOversubscribed)
  records.proxies.set(Number(late), { ...records.proxies.get(Number(late))!, returned: 1 })
  records.save()
  start()
  await eventually(async () => !(await job(late)).isOversubscribed)
  for (const id of ids.slice(2)) {
    const submission = readSubmission(spoolOf(), (await listed(id)).key)!
    shown.push([exclusivityOf(submission.fields), !!(await job(id)).isOversubscribed])
  }
  assert.equal(shown, [
    ['NODE', false],
    ['NO', true],
    ['NO', false],
    ['NO', true],
  ])
})

t('[ADMIT-10] an allocation without a script is cancelled', async (ctx) => {
  const { sh, jobs, blocker } = await openRig(ctx)
  await sh('salloc -p grid-proxy --no-shell; ! salloc -p grid --no-shell')
  await eventually(async () => (await jobs()).length === 1)
  assert.equal((await jobs()).map(nameOf), [blocker])
})

t('[ADMIT-12] only a node that Slurm itself has taken out of service is resumed', async (ctx) => {
  const { sh } = await openRig(ctx)
  await sh('scontrol update node=g2 State=DRAIN Reason=repair')
  for (const change of [
    'State=DRAIN Reason="Duplicate jobid"',
    'State=DOWN Reason="Node unexpectedly rebooted"',
  ]) {
    await sh(`scontrol update node=g1 ${change}`)
    await eventually(async () => (await sh('sinfo -h -R -o %N')) === 'g2')
  }
  assert.equal(await sh('sinfo -h -R -o %E'), 'repair')
})

function failingIn(ctx: Context, partition: string): string[] {
  const prolog = join(ctx.tmp(), 'prolog')
  writeFileSync(prolog, `#!/bin/sh\n[ "$SLURM_JOB_PARTITION" != ${partition} ]\n`, { mode: 0o755 })
  return [`Prolog=${prolog}`]
}

t('[ADMIT-12] a job that returns after a failed launch is released', async (ctx) => {
  const rig = await openRig(ctx, failingIn(ctx, 'grid-proxy'))
  const { sh, submit, job, listed, request, runs, blocker, stop, start, log } = rig
  const id = await submit('-t 5 -p main,grid')
  await listed(id)
  assert.equal(await request(id, 'move'), '')
  await eventually(async () => (await job(id)).comment.endsWith('its proxy has failed'))
  // The next release is then due only after the controller has saved the return.
  await stop()
  start()
  await eventually(async () => {
    const { hasLaunchFailed, partitions, reason, comment } = await job(id)
    assert.ok(!hasLaunchFailed && partitions.includes('main'), `${reason}; ${comment}`)
    return true
  })
  await eventually(() => log.includes(`job ${id}: released after a failed launch`))
  await sh(`scontrol update JobId=${id} StartTime=now; scancel ${blocker}`)
  await runs(id)
})

const fixingFilter = `function slurm_job_submit() return slurm.SUCCESS end
function slurm_job_modify(change, job, partitions, uid)
  return (uid == 0 or job.name ~= "fixed") and slurm.SUCCESS or slurm.ESLURM_ACCESS_DENIED
end`

t(
  "[ADMIT-12] a release needs no record or filter's consent, and spares an administrator's hold",
  async (ctx) => {
    const rig = await openRig(ctx, failingIn(ctx, 'wide'), '', fixingFilter)
    const { sh, submit, job, jobs, stop, start, log } = rig
    await stop()
    const fail = (name = 'job', owner = '--uid nobody --gid nogroup') =>
      submit(`-J ${name} -t 5 -p wide -D / ${owner} -H`)
    const released = [await fail(), await fail('fixed')]
    // Slurm would let root, like an operator, end the hold of its own job.
    const held = [await fail(), await fail('fixed'), await fail('job', '')]
    const [moved, other] = [[...released, ...held].join(), await fail()]
    await sh(`scontrol release ${moved},${other}`)
    await eventually(async () => (await jobs()).filter((one) => one.hasLaunchFailed).length === 6)
    await sh(`scontrol update job ${moved} Comm='gridnode: returned'; scontrol hold ${held.join()}`)
    start()
    const outcomes = [
      ...released.map((id) => `${id}: released`),
      ...held.map((id) => `${id}: not released, as its reason is JobHeldAdmin`),
    ]
    await eventually(() => outcomes.every((outcome) => log.join().includes(outcome)))
    for (const id of [...held, other]) assert.equal((await job(id)).priority, 0)
  },
)

t("[ADMIT-12] without JSON output, a job is released with its owner's rights", async (ctx) => {
  const { sh, submit, job, jobs, stop, start, log, paths } = await openRig(
    ctx,
    failingIn(ctx, 'wide'),
  )
  await stop()
  const old = `#!/bin/sh\ncase "$*" in *--json*) exit 1; esac\nPATH=\${PATH#*:} exec squeue "$@"\n`
  writeFileSync(join(paths.state, 'squeue'), old, { mode: 0o755 })
  const fail = () => submit('-t 5 -p wide -D / --uid nobody --gid nogroup -H')
  const [moved, held] = [await fail(), await fail()]
  await sh(`scontrol release ${moved},${held}`)
  await eventually(async () => (await jobs()).filter((one) => one.hasLaunchFailed).length === 2)
  await sh(`scontrol update job ${moved},${held} Comm='gridnode: returned'; scontrol hold ${held}`)
  start()
  await eventually(() => log.includes(`job ${moved}: released after a failed launch`))
  await eventually(() => log.some((line) => /unblock a job.*permission denied/.test(line)))
  assert.equal((await job(held)).priority, 0)
})

t('[ADMIT-1] a job without another partition shows that overflow is paused', async (ctx) => {
  const { sh, submit, job, listed, spoolOf } = await openRig(ctx)
  await sh('scontrol update PartitionName=grid-proxy State=DOWN')
  const id = await submit('-p grid --comment mine')
  await eventually(async () => (await job(id)).comment.includes('waiting: overflow is paused'))
  await eventually(() => readIndex(spoolOf()).length === 0)
  await sh('scontrol update PartitionName=grid-proxy State=UP')
  await listed(id)
  await eventually(async () => /^mine; .* examining its files$/.test((await job(id)).comment))
})

t(
  '[ADMIT-19] a comment follows the phases of a waiting job, and ends at its start',
  async (ctx) => {
    const { sh, submit, job, spoolOf, blocker, runs, request } = await openRig(ctx)
    const shows = (name: string, text: string) =>
      eventually(async () => assert.equal((await job(name)).comment, text) ?? true)
    const yet = 'gridnode: not forwarded yet: '
    const id = await submit('-t 5 -H -p main,grid --comment mine')
    const dependent = await submit(`-t 5 -p main,grid -d afterok:${id}`)
    const plain = await submit('-t 5 -H')
    await shows(id, `mine; ${yet}it is held`)
    await shows(dependent, `${yet}it waits for its dependencies`)
    await sh(`scontrol release ${id}`)
    await shows(id, `mine; ${yet}examining its files`)
    const report = (phase: object) => {
      mkdirSync(spoolOf(), { recursive: true })
      writeFileSync(join(spoolOf(), 'phases'), JSON.stringify({ [id]: phase, [plain]: phase }))
    }
    report({ text: 'too large', isReason: true })
    await shows(id, 'mine; gridnode: not forwarded: too large')
    report({ text: 'queued at south' })
    await shows(id, `mine; ${yet}queued at south`)
    await sh(`scancel ${blocker}`)
    await runs(id)
    await shows(id, 'mine')
    assert.equal((await job(plain)).comment, '')

    const array = await submit('-t 5 -p main,grid -a 1-50')
    await shows(`${array}_[2-50]`, `${yet}it waits for its turn to leave`)
    await shows(`${array}_1`, `${yet}examining its files`)
    assert.equal(await request(`${array}_1`, 'stay too large'), '')
    await shows(`${array}_1`, 'gridnode: it stays at home: too large')
  },
)

t('[ADMIT-13] the last steps of a return are repeated after a timeout', async (ctx) => {
  const { submit, forward, sendBack, job, paths, log } = await openRig(ctx)
  const id = await submit('-t 5 -p main,grid')
  await forward(id)
  const flaky = `#!/bin/sh
case "$*" in *StartTime=now*) if mkdir "$0.failed" 2>/dev/null; then
  echo 'Socket timed out on send/recv operation' >&2; exit 1
fi; esac
PATH=${slurmPath} exec scontrol "$@"`
  writeFileSync(join(paths.run, 'scontrol'), flaky, { mode: 0o755 })
  await sendBack(id)
  await eventually(async () => (await job(id)).isReady)
  const { eligible, submitted } = await job(id)
  // Slurm's own delay is two minutes.
  assert.ok(
    eligible < submitted + 100 && existsSync(join(paths.run, 'scontrol.failed')),
    log.join(),
  )
})
