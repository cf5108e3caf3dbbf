// Tests between the two centers that a job's place at home does not depend on its transfer, and that
// a task counts only with its current files and at a site where it works.

import { assert, eventually, suite } from '../../harness.ts'
import { openCenters, type Centers } from '../centers/centers.ts'
import { hasEnded, nativeUser, type NativeUser } from './native-site.ts'

const t = suite('campus: transfers of native jobs')
let centers: Centers
let ada: NativeUser

t.before(async (ctx) => {
  centers = await openCenters(ctx, { variant: 'unfiltered', own: [] })
  ada = nativeUser(centers.campus, 'north', 'slurm')
})

async function fillHome() {
  await centers.home.user('root').run('scancel -u ada; scancel -n filler')
  return centers.fillHome()
}

const reconfigure = (edit: string) =>
  centers.home
    .user('gridnode')
    .run(`sed -i '${edit}' /srv/gridnode/gridnode.toml && gridnode admin reload`)

const script = (body: string): string => `#!/bin/sh\n#SBATCH -t 2 --requeue\n${body}\n`
const submit = (words: string) => ada.run(`sbatch --parsable ${words}`)
const shown = (job: string, fields: string) =>
  ada.plain(`SLURM_TIME_FORMAT=%s scontrol show job ${job} | grep -oP '\\b(${fields})=\\K\\S+'`)

t('[NATIVE-12] the home starts a job whose inputs are still on a slow line', async () => {
  const empty = await fillHome()
  await reconfigure('/^\\[network\\]/a bandwidth = "1MiB"')
  const guests = async () =>
    (await centers.host.user('root').run('squeue -h -t all -A guests -o %A')).split('\n')
  const probes = await guests()
  await ada.enter('slow')
  ada.write('job.sh', script('echo "at $GRIDNODE_SITE" >ran; wc -c in.bin'))
  await ada.plain('head -c 300M /dev/urandom >in.bin')
  const job = await submit('job.sh')
  await ada.until(job, ({ note }) => note.includes(centers.host.name))
  const age = await shown(job, 'AccrueTime')
  assert.match(await shown(job, 'Reason'), /^(Priority|Resources)$/)
  // Its twin shows when Slurm gets to a job that gridnode has never touched.
  const twin = await ada.plain("sbatch --parsable -t 2 --wrap 'true'")
  await empty()
  await ada.until(job, hasEnded)
  await eventually(async () => (await shown(twin, 'JobState')) === 'COMPLETED')
  assert.ok(Number(await shown(job, 'StartTime')) <= Number(await shown(twin, 'StartTime')))
  assert.equal([ada.read('ran'), await shown(job, 'AccrueTime')], ['at \n', age])
  await ada.until(job, ({ held }) => held === '0')
  // The host never had the inputs, so it submitted nothing.
  assert.equal(
    (await guests()).filter((id) => !probes.includes(id)),
    [],
  )
  await reconfigure('/^bandwidth/d')
  await ada.plain('rm in.bin')
})

t('[NATIVE-12] a large job is not packed in vain, and delays no other job', async () => {
  const empty = await fillHome()
  const isPacking = async () => (await ada.plain('pgrep -u ada -x tar || :')) !== ''
  const large = async (name: string, size: string): Promise<string> => {
    await ada.enter(name)
    // No tree can have this name, so tar reads the file, and can be stopped.
    await ada.plain(`mkdir ~/${name}.h5; truncate -s ${size} ~/${name}.h5/'a\\b'`)
    ada.write('job.sh', script(`#GRID --share /home/ada/${name}.h5,readonly\nls ~/${name}.h5`))
    return submit('job.sh')
  }
  await reconfigure('/^spool_max/d; /^\\[staging\\]/a spool_max = "1TiB"')
  await centers.host
    .user('gridnode')
    .run(
      `sed -i '/^spool_max/d; /^\\[staging\\]/a spool_max = "20GiB"' /srv/gridnode/gridnode.toml`,
    )
  await Promise.all([centers.home.restart(), centers.host.restart()])
  const refused = await large('refused', '50G')
  const { native } = await ada.until(refused, (job) => job.native!.staysBecause?.includes('spool'))
  assert.equal([native!.idAtHosts, await isPacking()], [undefined, false])

  const packed = await large('packed', '15G')
  await eventually(isPacking)
  const tar = await ada.plain('pgrep -u ada -x tar')
  await ada.plain(`kill -STOP ${tar}`)
  await ada.enter('small')
  const small = await submit("-t 2 --wrap 'echo $GRIDNODE_SITE >ran'")
  assert.equal((await ada.until(small, hasEnded)).sites, [centers.host.name])
  await ada.plain(`scancel ${packed} ${refused}`)
  await ada.until(packed, hasEnded)
  await ada.plain(`kill -CONT ${tar}`)
  await eventually(async () => !(await isPacking()))
  assert.equal((await ada.status(packed)).native!.idAtHosts, undefined)
  await empty()
})

t('[NATIVE-14] the pending tasks of an array do not run an outdated program', async () => {
  const empty = await fillHome()
  await ada.enter('edited')
  ada.write('fit.sh', 'echo old\n')
  ada.write(
    'job.sh',
    script(
      'sh fit.sh; until [ -e go$SLURM_ARRAY_TASK_ID ] || [ -z "$GRIDNODE_SITE" ]; do sleep 1; done',
    ),
  )
  const job = await submit('-a 1-4 -c 24 -t 10 job.sh')
  await ada.until(job, ({ tasks }) => tasks.running === 2)
  ada.write('fit.sh', 'echo new\n')
  const { taskRows } = await ada.status(job)
  const started = taskRows.filter(({ state }) => state === 'running').map(({ task }) => task)
  for (const task of started)
    await ada.run(`gridnode job exec '${job}[${task}]' -- touch go${task}`)
  const { native } = await ada.until(job, (one) => one.native!.staysBecause)
  assert.match(native!.staysBecause!, 'fit.sh has changed')
  await empty()
  await eventually(async () => (await ada.plain('squeue -h --me')) === '')
  assert.equal(await ada.plain('sort slurm-*.out | xargs'), 'new new old old')
})

t('[NATIVE-6] a job that fails at once at the host runs at home', async () => {
  const empty = await fillHome()
  await ada.enter('early')
  ada.write('job.sh', script('echo run >>log; [ -z "$GRIDNODE_SITE" ] || exit 127; echo done'))
  const job = await submit('job.sh')
  const { native } = await ada.until(job, (one) => one.native!.staysBecause)
  assert.match(native!.staysBecause!, `it failed at ${centers.host.name}: exit code 127`)
  await empty()
  assert.equal((await ada.until(job, hasEnded)).state, 'done')
  assert.equal([ada.read('log'), ada.read(`slurm-${job}.out`)], ['run\n', 'done\n'])
})
