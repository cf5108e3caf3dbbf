// Jobs of three users overflow from a full center into a backfill hole of the other, while proxies,
// agents, the overflow service, slurmctld and both daemons are killed at seeded starts. The home's
// submit filter lets only root modify a job.

import { directoryFiles } from '../../../cli/verify/log-files.ts'
import { verifyLogs } from '../../../cli/verify/verify.ts'
import { overflowPaths } from '../../../node/overflow/settings.ts'
import type { GuestsResponse } from '../../../protocol/api/guests.ts'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../../protocol/api/ledger.ts'
import { assert, eventually, invariant, suite, type Context } from '../../harness.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import type { CampusSite, User } from '../campus.ts'
import { openCenters, type Centers } from '../centers/centers.ts'
import { recordRuns } from '../centers/run-reports.ts'
import { hasReturned, isActive, nativeJobs, plainPath, type NativeJob } from './native-jobs.ts'

const users = ['ada', 'bob', 'eve']
const priceMicrocredits = 1_000_000
/** In the order in which a round kills them, so that proxies also die while slurmctld is down. */
export const victims = ['slurmctld', 'service', 'home', 'host', 'agents', 'proxies'] as const
type Victim = (typeof victims)[number]
type Round = readonly Victim[]

let centers: Centers

/** Registers the tests. Each round kills its victims while a job runs. */
export function testDrill(count: number, rounds: readonly Round[]): void {
  const t = suite('campus: overflow drill')
  t.before(open)
  t(
    `${count} jobs run once and are paid once while every process involved is killed`,
    (ctx) => drill(ctx, count, spread(rounds, count)),
    { timeoutSeconds: 3_000 },
  )
  t('a job that loses its proxy and its agent does not run again in a free partition', loseProxy)
}

async function open(ctx: Context): Promise<void> {
  const set = {
    'tariff.task': '"1 cr"',
    'tariff.core_hour': '"0 cr"',
    'tariff.load_factor_max': '1',
  }
  centers = await openCenters(ctx, {
    variant: 'normal',
    own: [],
    hasBusyHost: true,
    users,
    set,
  })
  await centers.fillHost(4)
}

async function drill(
  ctx: Context,
  count: number,
  rounds: ReadonlyMap<number, Round>,
): Promise<void> {
  const jobNames = Array.from({ length: count }, (_, at) => `job${at}`)
  const { campus, home, host } = centers
  const overflow = centers.overflow!
  const freeMain = await centers.fillHome()
  ctx.after(freeMain)
  const { script, runs } = await recordRuns(ctx, campus, (index) => rounds.has(index))
  const share = (turn: number) => jobNames.filter((_, at) => at % users.length === turn)
  await Promise.all(users.map((user, turn) => submit(home.user(user), share(turn), script)))

  const killed = { agents: 0, proxies: 0 }
  const controls: Record<Victim, { kill(): Promise<unknown>; start?(): Promise<unknown> }> = {
    slurmctld: {
      kill: () => overflow.stopController('KILL'),
      start: () => overflow.startController(),
    },
    service: { kill: () => overflow.stop('KILL'), start: () => overflow.start() },
    home: { kill: () => home.stop('KILL'), start: () => home.start() },
    host: { kill: () => host.stop('KILL'), start: () => host.start() },
    agents: { kill: async () => (killed.agents += await killListed(home, '*/agent')) },
    proxies: { kill: async () => (killed.proxies += await killListed(home, '*/*/start')) },
  }
  for (const [index, round] of rounds) {
    const run = await eventually(() => runs[index], { what: `${index + 1} jobs have started` })
    console.log(`start ${index + 1} (${run.name}): killing ${round.join(', ')}`)
    for (const victim of round) await controls[victim].kill()
    run.release()
    await eventually(() => run.hasEnded, { what: `${run.name} ends during the outage` })
    for (const victim of round) await controls[victim].start?.()
  }
  const ownJobs = () => jobsNamed(jobNames)
  // A job returns if an outage outlasts its wait for a slot. It then runs at home, unpaid.
  await eventually(async () => {
    assert.equal(
      (await ownJobs()).filter((job) => isActive(job) && !hasReturned(job)),
      [],
    )
    return true
  })
  await freeMain()
  await eventually(async () => !(await ownJobs()).some(isActive))

  const records = await ownJobs()
  const returned = records.filter(hasReturned)
  console.log(`killed ${killed.proxies} proxies and ${killed.agents} agents`)
  for (const { name, comment } of returned) console.log(`${name}: ${comment}`)
  assert.ok(killed.proxies > 0 && killed.agents > 0)
  assert.equal(records.length, count)
  assert.equal(
    records.filter(({ state }) => state !== 'COMPLETED'),
    [],
  )
  for (const record of records) {
    const { id, name, user } = record
    const own = runs.filter((run) => run.name === name)
    invariant(() =>
      assert.equal(
        own.map((run) => run.hasEnded),
        [true],
        `the runs of ${name}`,
      ),
    )
    assert.equal(own[0]!.site, hasReturned(record) ? 'home' : host.name, name)
    assert.equal(home.user(user).read(`drill/${name}.result`), `${id} input of ${user}\n`)
    const output = home.user(user).read(`drill/${name}.out`)
    assert.equal(output.match(/^.* line of .*/gm), [
      `first line of ${name}`,
      `last line of ${name}`,
    ])
  }
  for (const user of users) {
    const others = `ls -A drill | grep -vxE 'job[0-9]+\\.(out|result)'`
    assert.equal(await home.user(user).run(others), 'input\njob.sh\n')
  }
  const forwarded = records.filter((record) => !hasReturned(record)).map(({ name }) => name)
  await nothingIsLeft(home, host)
  await invariant(() => paidOnce({ submitted: jobNames, forwarded }))
}

async function loseProxy(ctx: Context): Promise<void> {
  const { campus, home, host } = centers
  const freeMain = await centers.fillHome()
  const { script, runs } = await recordRuns(ctx, campus, (index) => index === 0)
  await submit(home.user('ada'), ['job'], script)
  const run = await eventually(() => runs[0])
  assert.equal(await killListed(home, `${home.user('ada').uid}/{agent,*/start}`), 2)
  run.release()
  await eventually(() => run.hasEnded)
  await freeMain()
  await eventually(async () => !(await jobsNamed(['job'])).some(isActive))
  invariant(() =>
    assert.equal(
      runs.map(({ site }) => site),
      [host.name],
    ),
  )
  const { id, state } = (await jobsNamed(['job'])).at(-1)!
  assert.equal(
    [state, home.user('ada').read('drill/job.result')],
    ['COMPLETED', `${id} input of ada\n`],
  )
  await nothingIsLeft(home, host)
  await invariant(() => paidOnce({ submitted: ['job'], forwarded: ['job'] }))
}

async function jobsNamed(names: readonly string[]): Promise<NativeJob[]> {
  return (await nativeJobs(centers.home)).filter(({ name }) => names.includes(name))
}

/**
 * Returns the rounds by the index of a start. They span 80% of the jobs while `main` is full, so about
 * that many must be forwarded.
 */
function spread(rounds: readonly Round[], count: number): Map<number, Round> {
  const random = seededRandom(seed, 'overflow drill')
  const stride = Math.floor((0.8 * count) / rounds.length)
  return new Map(rounds.map((round, at) => [at * stride + random.int(stride), round]))
}

async function submit(user: User, names: readonly string[], script: string): Promise<void> {
  user.write('drill/job.sh', script)
  user.write('drill/input', `input of ${user.name}\n`)
  await user.run(
    `set -e; unset GRIDNODE_DIR; for name in ${names.join(' ')}; do sbatch -J $name job.sh; done`,
    { cwd: 'drill', env: { PATH: plainPath } },
  )
}

/**
 * Kills the processes whose IDs begin these files of the spool, and returns their number. It also
 * kills their children, such as an agent's copy-back process.
 */
async function killListed(home: CampusSite, files: string): Promise<number> {
  const killed = await home.user('root').run(`for file in ${overflowPaths.spool}/${files}; do
      pid=$(tr '\\0' '\\n' <$file | head -n 1)
      kill -KILL $pid $(pgrep -P "$pid") && echo
    done | wc -l`)
  return Number(killed)
}

async function nothingIsLeft(home: CampusSite, host: CampusSite): Promise<void> {
  await eventually(async () => {
    assert.equal(await home.client.get<JobSummary[]>('/v1/jobs', { state: 'open' }), [])
    assert.equal((await host.client.get<GuestsResponse>('/v1/guests')).guests, [])
    const others = 'pgrep -a slurmstepd | grep -vF "[$(squeue -h -n long -o %A)."'
    assert.equal((await home.user('root').attempt(others)).out, '')
    return true
  })
}

async function paidOnce({
  submitted,
  forwarded,
}: Record<'submitted' | 'forwarded', readonly string[]>): Promise<void> {
  const { home, host } = centers
  await eventually(
    async () => {
      const admins = [home.user('gridnode'), host.user('gridnode')]
      for (const admin of admins)
        await admin.run('rm -rf /tmp/ledger; gridnode billing ledger export /tmp/ledger')
      const report = await verifyLogs(admins.map((one) => directoryFiles(one.path('/tmp/ledger'))))
      assert.equal([report.verdict, report.findings, report.openHolds], ['holds', [], []])
      return true
    },
    { what: 'both ledgers verify' },
  )
  const all = await home.client.get<JobSummary[]>('/v1/jobs', { state: 'all', limit: 1_000 })
  assert.equal(
    all
      .filter(({ name, spent }) => submitted.includes(name) && spent !== '0')
      .map(({ name, spent }) => `${name} ${spent}`)
      .toSorted(),
    forwarded.map((name) => `${name} ${priceMicrocredits}`).toSorted(),
  )
  const balance = async (at: CampusSite, other: CampusSite): Promise<number> => {
    const { pairs } = await at.client.get<LedgerSummary>('/v1/ledger')
    return Number(pairs.find(({ site }) => site === other.name)?.balance)
  }
  // This includes the jobs of the self-test.
  const total = all.reduce((sum, { spent }) => sum + Number(spent), 0)
  assert.equal([await balance(home, host), await balance(host, home)], [-total, total])
}
