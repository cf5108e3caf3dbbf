// Tests that overflow follows Slurm on who may see a job, whose job an ID means, and which jobs leave.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { occupyMain } from './native-jobs.ts'
import {
  setUpOverflow,
  slurmDirectory,
  withSlurmDaemons,
  type OverflowSite,
} from './overflow-site.ts'

let campus: Campus
let overflow: OverflowSite
const t = suite('campus: consent and privacy under overflow')
t.before(async (ctx) => {
  campus = await openCampus(ctx, { sites: { slurm: {}, embedded: {} }, inPlace: true })
  overflow = await setUpOverflow(campus.site('slurm'))
  await occupyMain(campus.site('slurm'))
})

const user = (name: string) => campus.site('slurm').user(name)
const run = async (name: string, line: string) =>
  (await user(name).run(`mkdir -p work; cd work; ${line}`)).trim()
const submit = (options: string) =>
  run('ada', `sbatch --parsable -t 5 --mem 100 ${options} --wrap true`)
const runsElsewhere = (id: string) =>
  eventually(async () => {
    assert.match(await run('ada', `squeue -h -t all -j ${id} -o '%T %k'`), /^COMPLETED .*ran at/)
    return true
  })

async function configure(line: string): Promise<void> {
  await overflow.stopController()
  await run('root', `echo ${line} >>${slurmDirectory}/slurm.conf`)
  await overflow.startController()
}

/** Has bob's batch command register a job, with an `sbatch` that only prints the ID. */
async function registerAsBob(id: string): Promise<void> {
  user('bob').write('bin/sbatch', `#!/bin/sh\necho ${id}\n`)
  await user('bob').run('PATH=${PATH%%:*}:$HOME/bin:$PATH sbatch --parsable -J other --wrap true', {
    compat: 'slurm',
  })
  assert.equal(await ownerOf(id, 'bob'), 'bob')
}

const ownerOf = async (id: string, reader: string) =>
  JSON.parse(await run(reader, `gridnode status ${id} --json`)).user

t("[JOB-20] another user's registration does not hide a job from its owner", async () => {
  const id = await submit('-p grid')
  await runsElsewhere(id)
  await registerAsBob(id)
  assert.equal(await ownerOf(id, 'ada'), 'ada')
})

t("[ADMIT-7] another user's registration does not keep a job from automatic overflow", async () => {
  const id = await submit('-p main')
  await registerAsBob(id)
  await run('ada', 'gridnode overflow on')
  await runsElsewhere(id)
  await run('ada', 'gridnode overflow off')
})

t("[NAME-7] with PrivateData, users see none of each other's jobs", async () => {
  const id = await submit('-p grid -J secret')
  await runsElsewhere(id)
  assert.equal(await ownerOf(id, 'bob'), 'ada')
  await configure('PrivateData=jobs,usage')
  await campus.site('slurm').restart()
  const { code, err } = await user('bob').attempt(`gridnode status ${id}`)
  assert.equal([code, /not found/.test(err)], [1, true], err)
  assert.equal([await ownerOf(id, 'ada'), await ownerOf(id, 'gridnode')], ['ada', 'ada'])
  await runsElsewhere(await submit('-p grid'))
})

t('[PROXY-7] no job leaves while Slurm adds every partition to it', async () => {
  await configure('JobSubmitPlugins=all_partitions')
  await eventually(() => overflow.log().includes('plugin all_partitions selects grid'))
  assert.equal((await user('root').attempt('pgrep -f "^[^ ]*slurmd -D -N grid"')).out, '')
  assert.match((await user('root').attempt('gridnode health')).out, /all_partitions/)
  const setup = await user('root').attempt(`${withSlurmDaemons} gridnode overflow setup`)
  assert.equal([setup.code, /all_partitions/.test(setup.err)], [1, true])
})
