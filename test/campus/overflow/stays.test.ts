// Tests `gridnode admin stays` with jobs of Slurm's own sbatch, of the batch commands and of `submit`.

import type { StaysResponse } from '../../../protocol/api/stays.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type CampusSite } from '../campus.ts'
import { occupyMain } from './native-jobs.ts'
import { setUpOverflow, type OverflowSite } from './overflow-site.ts'

const submitFilter = `
function slurm_job_submit(job) return slurm.SUCCESS end
function slurm_job_modify(request, job, partitions, uid)
  return (uid == 0 or job.name ~= "fixed") and slurm.SUCCESS or slurm.ERROR
end
`
let site: CampusSite
let overflow: OverflowSite

const t = suite('campus: why jobs stay')
t.before(async (ctx) => {
  const campus = await openCampus(ctx, {
    inPlace: true,
    sites: { slurm: { slurm: { submitFilter } }, embedded: {} },
  })
  site = campus.site('slurm')
  overflow = await setUpOverflow(site)
  await asRoot(String.raw`umask 022; mkdir -p /apps/solver/bin; cp /bin/echo /apps/solver/bin/solve
    printf '#%%Module\nsetenv MESHER 1\n' | install -D -m 644 /dev/stdin /apps/modulefiles/mesher/2`)
  await site.restart()
  await occupyMain(site)
})

const asRoot = (line: string) => site.user('root').run(line)
const asAdmin = (line: string) => site.user('gridnode').run(line)
const report = async () => JSON.parse(await asAdmin('gridnode admin stays --json')) as StaysResponse
const solver = '/apps/solver/bin/solve solved'

function submit(user: string, directory: string, command: string, script: string) {
  site.user(user).write(`${directory}/job.sh`, `#!/bin/bash\n${script}\n`)
  const options = user === 'bob' ? ({ compat: 'slurm' } as const) : {}
  return site.user(user).run(`cd ~/${directory}; ${command} job.sh`, options)
}
const forward = (directory: string, options: string, script: string) =>
  submit('ada', directory, `sbatch -p main,grid -t 5 --mem 100 -o out ${options}`, script)
const native = (directory: string, options: string, script: string) =>
  submit('bob', directory, `sbatch -t 5 --mem 100 -o out ${options}`, script)

/** Each line has the cause, and the tasks and cores that wait. */
const lists = (...expected: string[]) =>
  eventually(async () => {
    const lines = (await report()).rows
      .filter(({ tasks, coreSeconds }) => tasks > 0 && coreSeconds > 0)
      .map(({ code, subject = '-', tasks, cores }) => `${code} ${subject} ${tasks} ${cores}`)
    assert.equal(
      lines.sort(),
      expected,
      `${lines.join('\n')}\n${await asRoot('squeue -o "%i %Z %T %k"')}`,
    )
    return true
  })

t(
  '[STAY-3] [STAY-5] a reason survives restarts, and its setting lets the waiting jobs leave',
  async () => {
    await forward('solve', '-c 2', solver)
    await native('solve', '', solver)
    await submit('ada', 'own', 'gridnode submit --name own --walltime 5m --memory 100MiB', solver)
    await forward('input', '-a 1-9 -i /etc/passwd', 'cat')
    const expected = ['job_option - 9 9', 'software_not_exported /apps/solver 3 4']
    await lists(...expected)
    const text = await asAdmin('gridnode admin stays')
    assert.match(
      text,
      /ada \d+%, 1 more .* software is not exported: \/apps\/solver\n[^]*data\.export_software/,
    )
    assert.ok(!/stay|solver/.test((await site.user('gridnode').attempt('gridnode health')).out))

    const [before] = (await report()).rows
    await overflow.stop()
    await site.restart()
    assert.ok((await report()).rows[0]!.coreSeconds >= before!.coreSeconds)
    await overflow.start()
    await lists(...expected)

    await asAdmin(String.raw`file=/srv/gridnode/gridnode.toml
    sed -i '/^export_software/d' $file; grep -q '^\[data\]' $file || echo '[data]' >>$file
    sed -i '/^\[data\]/a export_software = ["/apps/solver"]' $file; gridnode admin reload`)
    await lists('job_option - 9 9', 'software_not_exported /apps/solver 1 1')
    for (const user of ['ada', 'bob'])
      await eventually(() => site.user(user).read('solve/out') === 'solved\n')
  },
)

t('[STAY-1] hosts, earlier runs and the submit filter have causes of their own', async () => {
  await site.user('ada').run('scancel -u ada; gridnode cancel --name own')
  site.user('ada').write('private/notes', 'x')
  await submit('ada', 'plain', 'sbatch -p main -t 5 --mem 100', 'true')
  await forward('module', '', 'module load mesher/2')
  await forward('miss', '', 'cat ~/"$(echo seton/etavirp | rev)"')
  await forward('fail', '', '[ -z "$GRIDNODE_SITE" ]')
  await native('fixed', '-J fixed', 'true')
  await native('chain', '-a 1-2%1 --hold', 'true')
  await native('wide', '-N 2', 'true')
  await lists(
    'failed_elsewhere - 1 1',
    'missed_file - 1 1',
    'overflow_off - 1 1',
    'size nodes 1 2',
    'software_not_exported mesher/2 1 1',
    'submit_filter - 1 1',
  )
})
