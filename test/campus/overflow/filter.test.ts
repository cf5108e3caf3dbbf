// Tests forwarding at a site whose submit filter lets only root change a job.
// group: overflow-jobs

import { assert, eventually } from '../../harness.ts'
import { fullPartition, jobsGroup as group } from './groups.ts'
import { occupyMain } from './native-jobs.ts'
import { jobShows, type Column } from './queue-view.ts'

const t = group.suite('campus: overflow under a submit filter')

const run = async (line: string, user = 'ada') => (await group.home().user(user).run(line)).trim()
const submit = (options: string, script: string, user = 'ada') =>
  run(
    `cd $(mktemp -d ~/filter.XXXX); sbatch --parsable --mem 100 ${options} --wrap '${script}'`,
    user,
  )
const shows = (id: string, columns: readonly Column[], expected: RegExp) =>
  jobShows(group.home(), id, expected, columns)
const failsElsewhere = '[ -z "$GRIDNODE_SITE" ] || exit 1'
const spool = '/run/gridnode-overflow/users/$UID'
const waits = 'trap "touch stop" USR1; until [ -e stop ]; do sleep 1 & wait || :; done'

/** Returns the reply of the service. The agent uses the same file, so a request that it displaces is repeated. */
const request = (id: string, change: string, user = 'ada') =>
  run(
    `mkdir -p ${spool}/changes; cd ${spool}/changes
    until mapfile -t lines 2>/dev/null <${id} && [[ \${lines[0]} == '${change}' && -v lines[1] ]]; do
      [[ -e ${id} ]] || echo '${change}' >${id}; sleep 0.2
    done; echo "\${lines[1]}"; rm -f ${id}`,
    user,
  )

async function forwarded(options: string, user = 'ada'): Promise<string> {
  const id = await submit(options, waits, user)
  await shows(id, ['State', 'Comment'], /^RUNNING.*gridnode: running at embedded.example/)
  return id
}

t.waiting('[FORWARD-9] a job returns once, with its reason, and keeps its place', async () => {
  const { side, free } = await fullPartition()
  const id = await submit(
    `-p ${side},grid -t 5 -n 4 --comment mine`,
    `${failsElsewhere}; sleep 900`,
  )
  const later = await submit(`-p ${side} -t 5 -n 4`, 'sleep 900', 'bob')
  const others = [
    await submit(`-p ${side},grid --no-requeue -i /etc/passwd`, 'cat'),
    await submit('-p grid -t 5 -a 1-2 -i /etc/passwd', 'cat'),
  ]
  await shows(
    id,
    ['Partition', 'RestartCnt', 'Nice', 'Reason', 'Comment'],
    /^side\d 1 -\d+ (?!BeginTime).* mine; gridnode: returned: it failed/,
  )
  await eventually(() =>
    run(`sacct -DXnP -j ${id} -o Partition,State | grep -x 'grid-proxy|REQUEUED'`),
  )
  for (const one of others)
    await shows(
      one,
      ['Partition', 'Comment'],
      /^((grid,)?(main|side\d)(,grid)? gridnode: (returned|it stays at home).*\n?)+$/,
    )
  await free()
  await shows(id, ['State', 'Partition', 'RestartCnt', 'TimeLimit'], /^RUNNING side\d 1 5:00/)
  await shows(later, ['State'], /^PENDING/)
  await run(`scancel ${id} ${later}`, 'root')
  await shows(others[0]!, ['State', 'RestartCnt', 'Requeue'], /^COMPLETED 0 0/)
  await shows(others[1]!, ['State', 'RestartCnt'], /^(COMPLETED 0\n?){2}$/)
})

t.alone(
  '[FORWARD-9] a job returns if the filter undoes the change, and the nodes are down',
  async () => {
    await run('scontrol update NodeName=n[1-2] State=DRAIN Reason=repair', 'root')
    const id = await submit('-p grid -t 5 -J undone -i /etc/passwd', 'cat', 'bob')
    await shows(id, ['State', 'Partition', 'RestartCnt'], /^PENDING main 0/)
    await run('scontrol update NodeName=n[1-2] State=RESUME', 'root')
    await shows(id, ['State'], /^COMPLETED/)
    assert.equal(await run('squeue -h -u bob'), '')
  },
)

t.together(
  '[ADMIT-14] a job does not return to a partition that would have rejected it',
  async () => {
    const id = await submit('-p grid -t 13 -i /etc/passwd', 'cat')
    await shows(
      id,
      ['State', 'Comment'],
      /^CANCELLED gridnode: not run: .*main is not for such jobs/,
    )
  },
)

t.together("[ADMIT-14] the service changes only the requester's forwarded jobs", async () => {
  const [own, others] = await Promise.all([
    forwarded('-p grid -t 20'),
    forwarded('-p grid -t 20', 'bob'),
  ])
  const [atHome, held] = [
    await submit('-t 5', 'sleep 900'),
    await submit('-H -p grid -t 5', 'true'),
  ]
  await shows(atHome, ['State'], /^RUNNING/)
  await shows(held, ['Comment'], /it is held/)
  const all = [own, others, atHome, held]
  const records = () =>
    run(`squeue -h -S i -j ${all.join()} -O JobID,State,Partition,TimeLimit,Comment:80`)
  const before = await records()
  for (const change of ['comment forged', 'limit 1', 'requeue', 'move', 'return x', 'stay x']) {
    for (const id of [others, atHome, held])
      assert.equal(await request(id, change), 'you have no such forwarded job')
  }
  for (const change of ['Partition=main', 'back', 'limit 1 QOS=high', 'limit 0'])
    assert.match(await request(own, change), /cannot be changed in this way/)
  await request(own, 'limit 60')
  assert.equal(await records(), before)
  await run(`scancel ${all.join(' ')}`, 'root')
})

t.alone('[ADMIT-5] an extension does not lift the limit of a partition at home', async () => {
  const free = await occupyMain(group.home())
  await run('scontrol update PartitionName=debug MaxTime=60', 'root')
  const ids = await Promise.all([
    forwarded('-p main,debug,grid -t 60'),
    forwarded('-p debug,grid -t 60'),
  ])
  await run('scontrol update PartitionName=debug MaxTime=2', 'root')
  for (const id of ids) {
    await run(`echo 90 >${spool}/${id}/limit`)
    await shows(id, ['TimeLimit'], /^1:30:00/)
  }
  const [finished, returned] = ids
  await run(`scancel -b -s USR1 ${finished}`)
  await shows(finished, ['State'], /^COMPLETED/)
  await eventually(async () =>
    (await run('gridnode overflow status')).includes('Forwarded jobs: 1'),
  )
  await run(`scontrol requeuehold ${finished}`)
  await shows(finished, ['Partition', 'TimeLimit'], /^(grid,main|main,grid) 1:00:00/)
  await run(`scontrol requeue ${returned}`)
  await shows(returned, ['State', 'Comment'], /^PENDING.*reattaching/)
  assert.equal(await request(returned, 'return too large'), '')
  await free()
  await shows(returned, ['Partition', 'TimeLimit', 'Reason'], /^debug 1:00:00 JobHeldUser/)
})
