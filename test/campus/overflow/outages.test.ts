// Tests forwarded jobs while the controller, the home's daemon or the host is down.
// group: overflow-service

import { assert, eventually, invariant } from '../../harness.ts'
import { plainGroup as group } from './groups.ts'
import { jobDirectory, waits } from './job-directory.ts'
import { occupyMain } from './native-jobs.ts'
import { servicePid, slurmDirectory } from './overflow-site.ts'

const t = group.suite('campus: forwarded jobs during outages')

const directory = (cwd: string, script: string, owner?: string) =>
  jobDirectory(group.home(), cwd, script, owner)

/** Crashes the controller after `change`, and restarts it with the state from before. */
async function undoByCrash(change: () => Promise<unknown>): Promise<void> {
  const root = group.home().user('root')
  await group.overflow().stopController()
  await root.run(`cp -a ${slurmDirectory}/state ~/saved`)
  await group.overflow().startController()
  await change()
  await group.overflow().stopController('KILL')
  await root.run(`rm -r ${slurmDirectory}/state; mv ~/saved ${slurmDirectory}/state`)
  await group.overflow().startController()
}

t.alone(
  '[FORWARD-8] a requeue, a return and an end are repeated if the controller loses them',
  async () => {
    const root = group.home().user('root')
    const pauses = `trap 'touch stop' USR1; echo run >>ran; echo started; ${waits}`
    const hidden = Buffer.from('../left').toString('hex')
    const requeued = directory('lost-requeue', pauses, 'bob')
    const ended = directory('lost-end', pauses)
    const returned = directory(
      'lost-return',
      `if [ "$GRIDNODE_SITE" ]; then ${pauses}; fi
    python3 -c "print(open(bytes.fromhex('${hidden}')).read(1))"`,
    )
    await returned.run('echo 7 >../left')
    const free = await occupyMain(group.home())
    const requeuedId = await requeued.submit('-p grid -t 30 -o out')
    const endedId = await ended.submit('-p grid -t 30 -o out --no-requeue')
    const returnedId = await returned.submit('-p main,grid -t 30 -o out')
    for (const one of [requeued, ended, returned]) await one.untilOutput('started')

    await undoByCrash(async () => {
      await requeued.run(
        `scontrol requeue ${requeuedId}; scontrol update job ${requeuedId} StartTime=now+1hour`,
      )
      await requeued.until(requeuedId, /^PENDING.*reattaching/)
      await returned.run(`scancel -b -s USR1 ${returnedId}`)
      await eventually(() => !root.exists(`${returned.spool}/${returnedId}`))
      await ended.run(`scancel -b -s USR1 ${endedId}`)
      await ended.until(endedId, /^COMPLETED/)
      // The service would restart the agent for as long as it knows the job as pending.
      await root.run(`kill -STOP ${servicePid}`)
    })
    await root.run(`kill -KILL $(cat ${requeued.spool}/agent); kill -CONT ${servicePid}`)

    await returned.until(returnedId, /^PENDING main gridnode: returned: .*it needed/)
    await free()
    await requeued.untilReattached(requeuedId)
    await requeued.run(`scancel -b -s USR1 ${requeuedId}`)
    await requeued.until(requeuedId, /^COMPLETED/)
    invariant(() => assert.equal(requeued.read('ran'), 'run\n'))
    await ended.until(endedId, /^COMPLETED 1 0$/, ['State', 'RestartCnt', 'Requeue'])
    invariant(() => assert.equal([ended.read('ran'), ended.read('out')], ['run\n', 'started\n']))
    await returned.until(returnedId, /^COMPLETED main/)
    assert.equal(returned.read('out'), '7\n')
  },
)

t.alone('[ADMIT-15] a hold ends the run at the host, and a release starts another', async () => {
  const one = directory('held', `echo started; [ -e again ] || sleep 1h`)
  const id = await one.submit('-p grid -t 70 -o out')
  await one.untilOutput('started')
  await group.home().user('root').run(`scontrol requeuehold ${id}`)
  await one.until(id, /^PENDING grid gridnode: waiting: it was held/)
  await eventually(async () => (await one.status(id)).endedEpochMs !== undefined)
  await one.run('touch again')
  await group.home().user('root').run(`scontrol release ${id}`)
  await one.until(id, /^COMPLETED grid-proxy gridnode: ran at/)
})

t.alone('[FORWARD-3] the comment shows why a signal has not arrived', async () => {
  const one = directory('outage', `trap 'touch stop' USR1; echo started; ${waits}`)
  const id = await one.submit('-p grid -t 10 -o out')
  await one.untilOutput('started')
  await one.until(id, /gridnode: running at/)
  await group.home().stop()
  try {
    await one.run(`scancel -b -s USR1 ${id}`)
    await one.until(id, /^RUNNING grid-proxy gridnode: retrying: /)
  } finally {
    await group.home().start()
  }
  await one.until(id, /^COMPLETED grid-proxy gridnode: ran at/)
})

t.alone(
  "[FORWARD-2] a job is staged again from its proxy if Slurm's saved state was misread",
  async () => {
    const root = group.home().user('root')
    const one = directory('misread', 'echo "$COLOR $1 $GRIDNODE_SITE"')
    const id = await one.submit('-H -p grid -t 5 -o out --export ALL,COLOR=red', "'a b'")
    const saved = `${slurmDirectory}/state/hash.${id.at(-1)}/job.${id}/environment`
    await group.host().stop()
    await one.run(`scontrol release ${id}`)
    await eventually(async () => (await one.status(id)).proxy?.isAtHome)
    await root.run(`sed -i s/COLOR=red/COLOR=tan/g ${saved}`)
    await group.host().start()
    await one.until(id, /^COMPLETED grid-proxy/)
    assert.equal(one.read('out'), 'tan a b embedded.example\n')
  },
)
