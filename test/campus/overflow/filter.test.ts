// Tests forwarding at a site whose submit filter lets only root change a job.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { occupyMain } from './native-jobs.ts'
import { setUpOverflow, slurmDirectory, type OverflowSite } from './overflow-site.ts'

const submitFilter = `
function slurm_job_submit(job)
  if job.partition == "main" and job.time_limit == 13 then
    slurm.log_user("main is not for such jobs")
    return slurm.ERROR
  end
  return slurm.SUCCESS
end
function slurm_job_modify(request, job, partitions, uid)
  if uid == 0 then return slurm.SUCCESS end
  if job.name == "undone" then
    request.partition = job.partition
    return slurm.SUCCESS
  end
  slurm.log_user("jobs cannot be changed")
  return slurm.ERROR
end
`
let campus: Campus
let overflow: OverflowSite

const t = suite('campus: overflow under a submit filter')
t.before(async (ctx) => {
  const slurm = {
    submitFilter,
    accounting: true,
    configuration: [
      'AccountingStorageEnforce=limits',
      'EnforcePartLimits=ANY',
      `AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=30`,
    ],
    partitions: ['PartitionName=debug Nodes=n1 MaxTime=2'],
  }
  const prepare = async (site: ReturnType<Campus['site']>) =>
    void (await site
      .user('root')
      .run('sacctmgr -i add account lab; sacctmgr -i add user ada,bob account=lab'))
  campus = await openCampus(ctx, { sites: { slurm: { slurm, prepare }, embedded: {} } })
  overflow = await setUpOverflow(campus.site('slurm'))
})
t.before.each(async () => {
  await run('scancel -u root; scancel -u ada; scancel -u bob', 'root')
  await eventually(async () => (await run('squeue -h', 'root')) === '')
})

const run = async (line: string, user = 'ada') =>
  (await campus.site('slurm').user(user).run(`mkdir -p ~/work; cd ~/work; ${line}`)).trim()
const submit = (options: string, script: string, user = 'ada') =>
  run(`sbatch --parsable --mem 100 ${options} --wrap '${script}'`, user)
const shows = (id: string, fields: string, expected: RegExp) =>
  eventually(async () => {
    const format = fields.replaceAll(/\w+/g, '$&:/')
    assert.match(await run(`squeue -h -t all -j ${id} -O ${format}`), expected, overflow.log())
    return true
  })
const failsElsewhere = '[ -z "$GRIDNODE_SITE" ] || exit 1'
const spool = '/run/gridnode-overflow/users/$UID'
const waits = 'trap "touch stop" USR1; until [ -e stop ]; do sleep 1 & wait || :; done'

/** Returns the reply of the service. */
const request = (id: string, change: string, user = 'ada') =>
  run(
    `mkdir -p ${spool}/changes; cd ${spool}/changes; echo '${change}' >${id}
    until [[ $(wc -l <${id}) == 2 ]]; do sleep 0.2; done; tail -n 1 ${id}; rm ${id}`,
    user,
  )

async function forwarded(options: string, user = 'ada'): Promise<string> {
  await run('rm -f stop ran', user)
  const id = await submit(options, `echo run >>ran; ${waits}`, user)
  await shows(id, 'State,Comment', /^RUNNING.*gridnode: running at embedded.example/)
  return id
}

t('[FORWARD-9] a job returns once, with its reason, and keeps its place', async () => {
  const free = await occupyMain(campus.site('slurm'))
  const id = await submit('-p main,grid -t 5 -n 8 --comment mine', `${failsElsewhere}; sleep 900`)
  const later = await submit('-p main -t 5 -n 8', 'sleep 900', 'bob')
  const others = [
    await submit('-p main,grid --no-requeue -i /etc/passwd', 'cat'),
    await submit('-p grid -t 5 -a 1-2 -i /etc/passwd', 'cat'),
  ]
  await shows(
    id,
    'Partition,RestartCnt,Nice,Reason,Comment',
    /^main\/1\/-\d+\/(?!BeginTime).*\/mine; gridnode: returned: it failed/,
  )
  await eventually(() =>
    run(`sacct -DXnP -j ${id} -o Partition,State | grep -x 'grid-proxy|REQUEUED'`),
  )
  for (const one of others)
    await shows(one, 'Partition,Comment', /^((grid,)?main(,grid)?\/gridnode: returned.*\n?)+$/)
  await free()
  await shows(id, 'State,Partition,RestartCnt,TimeLimit', /^RUNNING\/main\/1\/5:00/)
  await shows(later, 'State', /^PENDING/)
  await run(`scancel ${id} ${later}`, 'root')
  await shows(others[0]!, 'State,RestartCnt,Requeue', /^COMPLETED\/0\/0/)
  await shows(others[1]!, 'State,RestartCnt', /^(COMPLETED\/0\/\n?){2}$/)
})

t('[FORWARD-9] a job returns if the filter undoes the change, and the nodes are down', async () => {
  await run('scontrol update NodeName=n[1-2] State=DRAIN Reason=repair', 'root')
  const id = await submit('-p grid -t 5 -J undone -i /etc/passwd', 'cat', 'bob')
  await shows(id, 'State,Partition,RestartCnt', /^PENDING\/main\/0/)
  await run('scontrol update NodeName=n[1-2] State=RESUME', 'root')
  await shows(id, 'State', /^COMPLETED/)
  assert.equal(await run('squeue -h -u bob'), '')
})

t('[FORWARD-9] a job with another group goes to the default partition', async () => {
  await run('groupadd lab; usermod -aG lab ada', 'root')
  const id = await run(`sg lab -c 'sbatch --parsable -p grid -t 5 --no-requeue --wrap true'`)
  await shows(
    id,
    'State,Partition,RestartCnt,Requeue,Comment',
    /^COMPLETED\/main\/0\/0\/gridnode: returned: .*primary group/,
  )
})

t('[FORWARD-9] a requeued job reattaches, and does not start at home', async () => {
  const free = await occupyMain(campus.site('slurm'))
  const id = await forwarded('-p main,grid -t 10')
  await free()
  await run(`scontrol requeue ${id}`)
  await shows(
    id,
    'State,Partition,RestartCnt,Comment',
    /^RUNNING\/grid-proxy\/1\/gridnode: running at/,
  )
  await run(`scancel -b -s USR1 ${id}`)
  await shows(id, 'State,Comment', /^COMPLETED\/gridnode: ran at embedded/)
  assert.equal(await run('cat ran'), 'run')
})

t('[FORWARD-9] a timeout at the other site is TIMEOUT', async () => {
  const id = await forwarded('-p grid -t 1')
  await shows(id, 'State,TimeLimit,Comment', /^TIMEOUT\/1:00\/gridnode: ran at/)
})

t('[ADMIT-14] a job does not return to a partition that would have rejected it', async () => {
  const id = await submit('-p grid -t 13 -i /etc/passwd', 'cat')
  await shows(id, 'State,Comment', /^CANCELLED\/gridnode: not run: .*main is not for such jobs/)
})

t("[ADMIT-14] the service changes only the requester's forwarded jobs", async () => {
  const [own, others] = [await forwarded('-p grid -t 5'), await forwarded('-p grid -t 5', 'bob')]
  const [atHome, held] = [
    await submit('-t 5', 'sleep 900'),
    await submit('-H -p grid -t 5', 'true'),
  ]
  await shows(atHome, 'State', /^RUNNING/)
  const records = () => run('squeue -h -S i -O JobID,State,Partition,TimeLimit,Comment:80')
  const before = await records()
  for (const change of ['comment forged', 'limit 1', 'requeue', 'move', 'return x', 'stay x']) {
    for (const id of [others, atHome, held])
      assert.equal(await request(id, change), 'you have no such forwarded job')
  }
  for (const change of ['Partition=main', 'back', 'limit 1 QOS=high', 'limit 0'])
    assert.match(await request(own, change), /cannot be changed in this way/)
  await request(own, 'limit 60')
  assert.equal(await records(), before)
})

t('[ADMIT-5] an extension does not lift the limit of a partition at home', async () => {
  const free = await occupyMain(campus.site('slurm'))
  await run('scontrol update PartitionName=debug MaxTime=60', 'root')
  const ids = [await forwarded('-p main,debug,grid -t 60'), await forwarded('-p debug,grid -t 60')]
  await run('scontrol update PartitionName=debug MaxTime=2', 'root')
  for (const id of ids) {
    await run(`echo 90 >${spool}/${id}/limit`)
    await shows(id, 'TimeLimit', /^1:30:00/)
  }
  const [finished = '', returned = ''] = ids
  await run(`scancel -b -s USR1 ${finished}`)
  await shows(finished, 'State', /^COMPLETED/)
  await eventually(async () =>
    (await run('gridnode overflow status')).includes('Forwarded jobs: 1'),
  )
  await run(`scontrol requeuehold ${finished}`)
  await shows(finished, 'Partition,TimeLimit', /^(grid,main|main,grid)\/1:00:00/)
  await run(`scontrol requeue ${returned}`)
  await shows(returned, 'State,Comment', /^PENDING.*reattaching/)
  assert.equal(await request(returned, 'return too large'), '')
  await free()
  await shows(returned, 'Partition,TimeLimit,Reason', /^debug\/1:00:00\/JobHeldUser/)
})
