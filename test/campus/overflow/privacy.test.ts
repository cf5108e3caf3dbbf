// Tests that overflow follows Slurm on who may see a job, whose job an ID means, and which jobs leave.
// group: overflow-service

import { assert, eventually, type Context } from '../../harness.ts'
import { plainGroup as group } from './groups.ts'
import { occupyMain } from './native-jobs.ts'
import { slurmDirectory, withSlurmDaemons } from './overflow-site.ts'
import { jobShows } from './queue-view.ts'

const t = group.suite('campus: consent and privacy under overflow')

const user = (name: string) => group.home().user(name)
const run = async (name: string, line: string) =>
  (await user(name).run(`mkdir -p privacy; cd privacy; ${line}`)).trim()
const submit = (options: string) =>
  run('ada', `sbatch --parsable -t 5 --mem 100 ${options} --wrap true`)
const runsElsewhere = (id: string) => jobShows(group.home(), id, /^COMPLETED .*ran at/)

/** Sets a key of slurm.conf until the end of the test. */
async function configure(ctx: Context, line: string): Promise<void> {
  const file = `${slurmDirectory}/slurm.conf`
  const load = async (text: string) => {
    await group.overflow().stopController()
    user('root').write(file, text)
    await group.overflow().startController()
  }
  const before = user('root').read(file)
  await load(`${before.replace(new RegExp(`^${line.split('=')[0]}=.*\n`, 'm'), '')}${line}\n`)
  ctx.after(() => load(before))
}

/** Has eve's batch command register a job, with an `sbatch` that only prints the ID. */
async function registerAsEve(id: string): Promise<void> {
  user('eve').write('bin/sbatch', `#!/bin/sh\necho ${id}\n`)
  await user('eve').run('PATH=${PATH%%:*}:$HOME/bin:$PATH sbatch --parsable -J other --wrap true', {
    compat: 'slurm',
  })
  assert.equal(await ownerOf(id, 'eve'), 'eve')
}

const ownerOf = async (id: string, reader: string) =>
  JSON.parse(await run(reader, `gridnode status ${id} --json`)).user

t.alone(
  "[ADMIT-7] another user's registration does not keep a job from automatic overflow",
  async () => {
    await occupyMain(group.home())
    const id = await submit('-p main')
    await registerAsEve(id)
    await run('ada', 'gridnode overflow on')
    await runsElsewhere(id)
    await run('ada', 'gridnode overflow off')
  },
)

t.alone(
  '[NAME-7] [JOB-20] PrivateData hides a job from others, and nobody hides it from its owner',
  async (ctx) => {
    const [id, claimed] = [await submit('-p grid -J secret'), await submit('-p grid')]
    for (const one of [id, claimed]) await runsElsewhere(one)
    await registerAsEve(claimed)
    assert.equal(await ownerOf(claimed, 'ada'), 'ada')
    assert.equal(await ownerOf(id, 'eve'), 'ada')
    ctx.after(() => group.home().restart())
    await configure(ctx, 'PrivateData=jobs,usage')
    await group.home().restart()
    const { code, err } = await user('eve').attempt(`gridnode status ${id}`)
    assert.equal([code, /not found/.test(err)], [1, true], err)
    assert.equal([await ownerOf(id, 'ada'), await ownerOf(id, 'gridnode')], ['ada', 'ada'])
    await runsElsewhere(await submit('-p grid'))
  },
)

t.alone('[PROXY-7] no job leaves while Slurm adds every partition to it', async (ctx) => {
  ctx.after(async () => {
    await group.overflow().stop()
    await group.overflow().start()
  })
  await configure(ctx, 'JobSubmitPlugins=all_partitions')
  await eventually(() => group.overflow().log().includes('plugin all_partitions selects grid'))
  assert.equal((await user('root').attempt('pgrep -f "^[^ ]*slurmd -D -N grid"')).out, '')
  assert.match((await user('root').attempt('gridnode health')).out, /all_partitions/)
  const setup = await user('root').attempt(`${withSlurmDaemons} gridnode overflow setup`)
  assert.equal([setup.code, /all_partitions/.test(setup.err)], [1, true])
})
